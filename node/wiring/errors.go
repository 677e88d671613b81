package wiring

import (
	"errors"
	"io/fs"
	"strings"

	"edged/internal/system/reread"
	"edged/node/config"
	"edged/node/events"
	"edged/storage"
)

// oneLine returns an error with a text of one line. If no restart can help (the directory is of a newer version, of
// another program, or of a node that lost its identity or data), it is a *config.Error.
func oneLine(err error) error {
	if reread.MayPass(err) {
		return unreadError(err)
	}
	text := inLine(err)
	for _, e := range []error{storage.ErrNewerFormat, storage.ErrNotOurs, storage.ErrIdentityLost, storage.ErrDamaged,
		storage.ErrLostTail, fs.ErrPermission} {
		if errors.Is(err, e) {
			return config.BeyondRestart(&lineError{text, err})
		}
	}
	if !strings.Contains(text, ";") {
		text += "; use --data-dir to name another directory"
	}
	return &lineError{text, err}
}

// lineError is an error with a text of one line.
type lineError struct {
	text string
	err  error
}

func (e *lineError) Error() string { return e.text }
func (e *lineError) Unwrap() error { return e.err }

func inLine(err error) string { return events.InLine(err) }
