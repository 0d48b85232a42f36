package ringtailtest

// UsualLinks lets the long tests give more seeds to the links of Run.
var UsualLinks = usualLinks
