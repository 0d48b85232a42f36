package report

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// row returns the table's row of a key, or a row without targets if there is none.
func (k Key) row() Row {
	if i := slices.IndexFunc(Rows, func(r Row) bool { return r.Key == k }); i >= 0 {
		return Rows[i]
	}
	return Row{Work: fmt.Sprintf("%s, %s: %s", k.Workload, k.Peer, k.Figure), Key: k}
}

// title returns the first two columns of a row.
func (k Key) title() string {
	return fmt.Sprintf("| %s | %s |", k.row().Work, cmp.Or(opponents[k.Against], k.Against))
}

// text returns the median, the quartiles, and the mark of a disturbed row.
func (r Ratio) text() string {
	if r.Median == 0 {
		return "failed"
	}
	s := fmt.Sprintf("%.2f (%.2f–%.2f)", r.Median, r.Q1, r.Q3)
	if r.Disturbed {
		s += " †"
	}
	return s
}

// notes returns the paragraph below a table.
func (r *Result) notes(table string) string {
	s := "\n" + r.About + "\n"
	if strings.Contains(table, "‡") {
		s += "‡ The client used its whole processor: a faster server would not show.\n"
	}
	if strings.Contains(table, "†") {
		s += "† Other processes used the processors: measure again on a quiet machine.\n"
	}
	return s
}

// Table returns all rows in Markdown. A target that the median misses is bold.
func (r *Result) Table() string {
	s := "| work | against | ratio (quartiles) | must | goal |\n|---|---|---|---|---|\n"
	for _, ratio := range r.Ratios {
		s += ratio.title() + " " + ratio.text()
		if ratio.ClientLimits {
			s += " ‡"
		}
		for _, target := range []float64{ratio.row().Must, ratio.row().Goal} {
			switch {
			case target == 0:
				s += " |"
			case ratio.Median < target:
				s += fmt.Sprintf(" | **%.2f**", target)
			default:
				s += fmt.Sprintf(" | %.2f", target)
			}
		}
		s += " |\n"
	}
	return s + r.notes(s)
}

// Readme returns the rows of README.md in Markdown.
func (r *Result) Readme() string {
	s := "| work | against | above 1 Ringtail is better (quartiles) |\n|---|---|---|\n"
	for _, ratio := range r.Ratios {
		if ratio.row().Readme {
			s += ratio.title() + " " + ratio.text() + " |\n"
		}
	}
	return s + r.notes(s) + "Ringtail is the server, over a veth pair. The client and Go's net use the kernel's stack.\n`go -C bench run .` measures [all rows](docs/benchmarks.md), as root.\n"
}

// Compare returns a table of the rows that both results have. A row is worse or better if its two
// ranges between the quartiles do not overlap. It returns an error if a row is worse or has failed,
// or if there is no common row.
func Compare(before, after *Result) (table string, err error) {
	table = "| work | against | before | after | change | |\n|---|---|---|---|---|---|\n"
	rows, worse := 0, 0
	for _, a := range after.Ratios {
		i := slices.IndexFunc(before.Ratios, func(b Ratio) bool { return b.Key == a.Key })
		if i < 0 {
			continue
		}
		b, verdict := before.Ratios[i], ""
		switch rows++; {
		case a.Q3 < b.Q1 || a.Median == 0 || b.Median == 0:
			worse++
			verdict = "worse, or failed"
		case a.Q1 > b.Q3:
			verdict = "better"
		case a.Median < b.Q1:
			verdict = "median below the earlier quartiles: measure more rounds"
		}
		table += fmt.Sprintf("%s %s | %s | %+.0f %% | %s |\n", a.title(), b.text(), a.text(), 100*(a.Median/b.Median-1), verdict)
	}
	switch {
	case rows == 0:
		return "", errors.New("the two results have no row in common")
	case worse > 0:
		err = fmt.Errorf("%d of %d rows are worse, or have failed", worse, rows)
	}
	return table, err
}
