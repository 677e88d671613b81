//go:build unix

package terminal

import (
	"os"

	"golang.org/x/sys/unix"
)

func isTerminal(f *os.File) bool {
	_, err := unix.IoctlGetTermios(int(f.Fd()), getTermios)
	return err == nil
}

// enableEscapes does nothing: these terminals always obey escape sequences.
func enableEscapes(*os.File) {}

func windowSize(f *os.File) (width, height int) {
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0, 0
	}
	return int(size.Col), int(size.Row)
}

// echoOff hides what is typed, until restore is called.
func echoOff(f *os.File) (restore func(), err error) {
	was, err := unix.IoctlGetTermios(int(f.Fd()), getTermios)
	if err != nil {
		return nil, err
	}
	silent := *was
	silent.Lflag &^= unix.ECHO
	return func() { _ = unix.IoctlSetTermios(int(f.Fd()), setTermios, was) }, unix.IoctlSetTermios(int(f.Fd()), setTermios, &silent)
}
