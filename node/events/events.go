package events

import (
	"log/slog"
	"strings"

	"edged/internal/finding/subject"
	"edged/node/board"
)

// Log writes to a node's events and to its log. The kinds of events are those of package board.
type Log struct {
	Events *board.EventLog
	Logger *slog.Logger

	// about has the subjects of the events. If it is nil, they have the usual subjects of their kind.
	about *subject.Set
}

// About returns a Log for texts with these subjects, which decide who may read them.
func (l Log) About(subjects *subject.Set) Log {
	l.about = subjects
	return l
}

// Nameless returns a Log for texts that name no topic, key, device or client.
func (l Log) Nameless() Log { return l.About(subject.None()) }

// Add adds an event that is too frequent for the log.
func (l Log) Add(kind, text string) {
	if l.about == nil {
		l.Events.Add(kind, text)
		return
	}
	l.Events.AddAbout(kind, text, l.about)
}

// Warn adds an event and logs it as a warning. Only the log gets args.
func (l Log) Warn(kind, text string, args ...any) {
	l.Add(kind, text)
	l.Logger.Warn(text, args...)
}

// Info adds an event and logs it as information.
func (l Log) Info(kind, text string) {
	l.Add(kind, text)
	l.Logger.Info(text)
}

// InLine returns the text of an error in one line.
func InLine(err error) string {
	return strings.Join(strings.FieldsFunc(err.Error(), func(r rune) bool { return r == '\n' }), "; ")
}
