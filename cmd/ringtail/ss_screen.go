package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"unicode/utf8"
)

// A screenTable is a block of lines that ss prints. Its first line may name columns.
type screenTable struct {
	lines  []string
	hidden int // the number of further lines
}

// spareColumns are the columns that a narrow terminal loses, in this order.
var spareColumns = []string{"MODE", "DRIVER", "BACKLOG", "RX BYTES", "TX BYTES", "CWND", "RTT", "SEND-Q", "RECV-Q"}

// redraw returns the output that replaces the screen of a terminal by text. It erases line by line, because
// some terminals add a cleared screen to their scrollback.
func redraw(terminal *os.File, text string) string {
	const home, eraseLine, eraseBelow = "\x1b[H", "\x1b[2K", "\x1b[J"
	if width, height := terminalSize(terminal); width > 0 && height > 0 {
		text = fitScreen(text, max(width-1, 1), height) // erasing would take the last cell of a full line
	}
	return home + eraseLine + strings.ReplaceAll(text, "\n", "\n"+eraseLine) + eraseBelow
}

// fitScreen shortens the output of ss, so that a terminal shows it without wrapping or scrolling. The longest
// table loses lines first, so many connections do not hide the dropped packets.
func fitScreen(text string, width, height int) string {
	var tables []*screenTable
	for block := range strings.SplitSeq(strings.TrimRight(text, "\n"), "\n\n") {
		tables = append(tables, &screenTable{lines: strings.Split(block, "\n")})
	}
	rows := strings.Count(strings.TrimRight(text, "\n"), "\n") + 1
	for rows > height {
		longest := slices.MaxFunc(tables, func(a, b *screenTable) int { return len(a.lines) - len(b.lines) })
		if len(longest.lines) <= 2 {
			break
		}
		longest.lines = longest.lines[:len(longest.lines)-1]
		longest.hidden++
		if longest.hidden > 1 { // the first line makes room for the note
			rows--
		}
	}
	var screen []string
	for _, t := range tables {
		screen = append(screen, t.render(width)...)
		screen = append(screen, "")
	}
	return strings.Join(screen[:min(len(screen)-1, height)], "\n")
}

// render returns the lines of t, with at most width characters each.
func (t *screenTable) render(width int) (lines []string) {
	isTooWide := func(line string) bool { return utf8.RuneCountInString(line) > width }
	for _, name := range spareColumns {
		if slices.ContainsFunc(t.lines, isTooWide) {
			t.removeColumn(name)
		}
	}
	if t.hidden > 0 {
		t.lines = append(t.lines, fmt.Sprintf("… %d more; ss without --watch shows all", t.hidden))
	}
	for _, line := range t.lines {
		if isTooWide(line) {
			line = string([]rune(line)[:width-1]) + "…"
		}
		lines = append(lines, line)
	}
	return lines
}

// removeColumn removes a column, if t has it and it is neither the first nor the last one.
func (t *screenTable) removeColumn(name string) {
	before, after, found := strings.Cut(t.lines[0], "  "+name+"  ")
	if !found {
		return
	}
	start := utf8.RuneCountInString(before) + 2
	end := utf8.RuneCountInString(t.lines[0]) - utf8.RuneCountInString(strings.TrimLeft(after, " "))
	for i, line := range t.lines {
		cells := []rune(line)
		isRow := len(cells) > end && string(cells[end-2:end]) == "  " // and no remark below the table
		if isRow {
			t.lines[i] = string(slices.Delete(cells, start, end))
		}
	}
}
