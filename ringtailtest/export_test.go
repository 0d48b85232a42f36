package ringtailtest

// UsualLinks lets the long tests give more seeds to the links of Run.
var UsualLinks = usualLinks

// KeepStory makes a network without hosts record what -artifacts saves. The result returns that text.
func KeepStory(n *Network) (story func() string) {
	n.trace.keepWhole()
	return func() string { return n.trace.whole.wholeText(n.hostNames()) }
}
