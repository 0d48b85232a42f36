package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// programLifetime is how long the cache keeps a program that has not been run. Go's build cache has the same limit.
const programLifetime = 5 * 24 * time.Hour

// compileToRun compiles one program into the cache, and returns the command that runs it, or nil for the flag -n.
func (b *builder) compileToRun() (*exec.Cmd, error) {
	mains := mainsOf(b.packages)
	if len(mains) != 1 {
		return nil, usageError("%s matches %d main packages; name one", b.args.packages[0], len(mains))
	}
	runner := strings.Fields(b.cutFlag("exec"))
	programs := filepath.Join(filepath.Dir(b.cache), "run")
	removeOldPrograms(programs)
	key := sha256.Sum256(fmt.Appendln(nil, mains[0].Dir, b.env, b.args.flags, b.args.packages))
	program := filepath.Join(programs, fmt.Sprintf("%.8x", key), mains[0].programName())
	b.args.flags = append(b.args.flags, "-o", program)
	if err := b.compile(); err != nil || slices.Contains(b.args.flags, "-n") {
		return nil, err
	}
	if err := b.ctx.Err(); err != nil { // a signal has arrived, which the program would never see
		return nil, err
	}
	words := slices.Concat(runner, []string{program}, b.args.rest)
	c := exec.Command(words[0], words[1:]...)
	c.Dir = b.dir
	c.Env = c.Environ()
	return c, nil
}

// becomeIn is become for a command that has a directory.
func becomeIn(c *exec.Cmd, con console) error {
	if con.exec != nil { // execve keeps the current directory
		if err := os.Chdir(c.Dir); err != nil {
			return err
		}
	}
	return become(c, con)
}

// removeOldPrograms trims the cache. go build updates the time of a program even if the program is up to date.
func removeOldPrograms(dir string) {
	files, _ := filepath.Glob(filepath.Join(dir, "*", "*"))
	for _, file := range files {
		if info, err := os.Stat(file); err == nil && time.Since(info.ModTime()) > programLifetime {
			os.Remove(file)
			os.Remove(filepath.Dir(file))
		}
	}
}
