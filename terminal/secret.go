package terminal

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
)

// maxSecret bounds a line without echo, in bytes.
const maxSecret = 4096

// ReadSecret reads a line from a terminal that does not show it. If ctx ends, it leaves the terminal as it was.
func ReadSecret(ctx context.Context, f *os.File) (string, error) {
	restore, err := echoOff(f)
	if err != nil {
		return "", err
	}
	defer restore()
	type line struct {
		text string
		err  error
	}
	got := make(chan line, 1)
	go func() { // it ends with the process, if nothing is typed
		var b strings.Builder
		one := make([]byte, 1)
		for {
			n, err := f.Read(one)
			switch {
			case n == 1 && one[0] != '\n' && b.Len() < maxSecret:
				b.WriteByte(one[0])
				continue
			case errors.Is(err, io.EOF) && b.Len() > 0:
				err = nil
			}
			got <- line{strings.TrimSuffix(b.String(), "\r"), err}
			return
		}
	}()
	select {
	case l := <-got:
		return l.text, l.err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}
