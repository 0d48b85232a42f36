package page

import (
	"bytes"
	"fmt"
	"html"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A page has no scripts. So the test puts it into frames of another page, whose script measures it.
const measure = `<pre id=result></pre><script>
onload = () => {
	for (const frame of document.querySelectorAll("iframe")) {
		const doc = frame.contentDocument, all = s => [...doc.querySelectorAll(s)], box = e => e.getBoundingClientRect()
		for (const d of all("details")) d.open = true
		const [first, second] = all("article").map(box)
		const middles = all("article:first-child .hosts b").map(box).map(b => b.left + b.width / 2)
		const arrows = all("article:first-child .row i").map(box)
		const atHosts = arrows.filter(a => a.width > 0 && [a.left, a.right].every(x => middles.some(m => Math.abs(m - x) < 1.5)))
		const style = frame.contentWindow.getComputedStyle(doc.body), light = color => color.match(/\d+/)[0] > 128
		result.append([
			doc.documentElement.scrollWidth <= frame.clientWidth ? "fits" : "too wide",
			first.top == second.top ? "beside" : "below",
			(light(style.color) ? "light" : "dark") + " on " + (light(style.backgroundColor) ? "light" : "dark"),
			atHosts.length + " of " + arrows.length + " arrows join hosts",
			all("img, script").length + " foreign elements",
			doc.querySelector(".failure").innerText.includes("<img src=x><script>") ? "text" : "no text",
		].join(", ") + "\n")
	}
}
</script>`

func TestChromiumShowsThePage(t *testing.T) {
	testenv.FullOnly(t, "a browser")
	testenv.Programs(t, "chromium", "chromium")
	dir := t.TempDir()
	page := html.EscapeString(string(write(t, runOf(hostile, maxColumns, 40), runOf(hostile+hostile, 9, 40))))
	outer := "<!doctype html>" + measure
	for _, style := range []string{"width:1400px;color-scheme:light", "width:360px;color-scheme:dark"} {
		outer += fmt.Sprintf(`<iframe style="%s" srcdoc="%s"></iframe>`, style, page)
	}
	file := filepath.Join(dir, "outer.html")
	if err := os.WriteFile(file, []byte(outer), 0o666); err != nil {
		t.Fatal(err)
	}
	args := []string{"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--host-resolver-rules=MAP * ~NOTFOUND",
		"--user-data-dir=" + filepath.Join(dir, "profile"), "--dump-dom", file}
	c := exec.CommandContext(t.Context(), "chromium", args...)
	if os.Geteuid() == 0 { // Chromium's sandbox refuses root; a namespace keeps it from the network
		testenv.Need(t, "chromium", netlab.Available())
		c = netlab.New(t).Namespace("browser").Command("chromium", append(args, "--no-sandbox")...)
	}
	var log bytes.Buffer
	c.Env, c.Stderr = append(c.Environ(), "XDG_CONFIG_HOME="+dir, "XDG_CACHE_HOME="+dir), &log
	dom, err := c.Output()
	m := regexp.MustCompile(`<pre id="result">([^<]*)`).FindSubmatch(dom)
	if err != nil || m == nil {
		t.Fatalf("%v\n%s", err, &log)
	}
	const want = "fits, beside, dark on light, 40 of 40 arrows join hosts, 0 foreign elements, text\n" +
		"fits, below, light on dark, 40 of 40 arrows join hosts, 0 foreign elements, text\n"
	if string(m[1]) != want {
		t.Errorf("Chromium shows\n%swant\n%s", m[1], want)
	}
}
