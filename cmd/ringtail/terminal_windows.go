package main

import (
	"os"

	"golang.org/x/sys/windows"
)

// terminalSize returns the columns and rows of a console, or zeros if they are unknown.
func terminalSize(f *os.File) (width, height int) {
	var info windows.ConsoleScreenBufferInfo
	if err := windows.GetConsoleScreenBufferInfo(windows.Handle(f.Fd()), &info); err != nil {
		return 0, 0
	}
	return int(info.Window.Right-info.Window.Left) + 1, int(info.Window.Bottom-info.Window.Top) + 1
}
