package edgectl

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"

	"edged/client"
	"edged/internal/base/witness"
	"edged/internal/standby"
	"edged/record"
)

// An error of a node crosses the protocol as a code and a text, and several causes share a code. This file is the one
// place where edgectl reads such a text. It only words messages: exit codes and --json follow the code.

// says reports whether the text of an error has one of the phrases.
func says(err error, phrases ...string) bool {
	return slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(err.Error(), phrase) })
}

// isOnlyStarting reports whether a node is not ready and gives no reason.
func isOnlyStarting(err error) bool { return err.Error() == record.ErrNotReady.Message }

// standbyReason returns what a process answers that waits for its disk. what is "" for any other error.
func standbyReason(err error) (what, do string) {
	_, reason, waits := strings.Cut(err.Error(), standby.Prefix)
	if waits {
		what, do, _ = strings.Cut(standby.Prefix+reason, "; ")
	}
	return what, do
}

// atLocalSocket rewords a lost connection that went to the local socket, for which defaultNode only stands in.
func atLocalSocket(err error) error {
	const standIn = "connection to " + defaultNode
	if !says(err, standIn) {
		return err
	}
	return &namedError{strings.ReplaceAll(err.Error(), standIn, "connection to the local socket"), err}
}

// timeoutText matches the client's text for a request that timed out: its name, and the last error if there was one.
var timeoutText = regexp.MustCompile(`([a-z_]+: )?` + context.DeadlineExceeded.Error() + `(; last: )?`)

// oneLine returns the text of an error in one line, with the next step.
func oneLine(err error) string {
	text := timeoutText.ReplaceAllStringFunc(err.Error(), func(match string) string {
		if strings.HasSuffix(match, "last: ") {
			return "gave up after --timeout: "
		}
		return "not done within --timeout"
	})
	return withoutKind(strings.Join(strings.Fields(text), " ")) + nextStep(err)
}

// kinds are the errors that nodes wrap in a more specific text, so their own text is redundant.
var kinds = []*record.Error{
	record.ErrRefused, record.ErrTooLarge, record.ErrLimit, record.ErrInvalidRequest, record.ErrInvalidGroup,
	record.ErrNoNodes, record.ErrUnknownPartition, record.ErrOffsetOutOfRange,
}

// maxSubjectWords is the longest subject in words, such as "topic readings". A longer prefix of an error is an explanation.
const maxSubjectWords = 2

// withoutKind returns the text of an error without its kind, if it explains itself before that.
func withoutKind(text string) string {
	for _, kind := range kinds {
		if said, ok := strings.CutSuffix(text, ": "+kind.Message); ok &&
			len(strings.Fields(said[strings.LastIndex(said, ": ")+1:])) > maxSubjectWords {
			return said
		}
	}
	return text
}

// nextStep returns what to do about errors that do not say so themselves.
func nextStep(err error) string {
	var lost *client.ConnError
	var lookup *net.DNSError
	var plain tls.RecordHeaderError
	switch is := func(target error) bool { return errors.Is(err, target) }; {
	case errors.As(err, new(*explainedError)):
		return ""
	case is(record.ErrUnknownTopic):
		return "; `edgectl topic list` lists the topics that you may use"
	case is(record.ErrUnknownNode):
		return "; `edgectl node list` lists all nodes"
	case is(record.ErrUnknownGroup):
		return "; `edgectl group list` lists all groups"
	case is(record.ErrUnknownTransaction):
		return "; `edgectl transaction list` lists all"
	case is(record.ErrNotSignedIn) && says(err, record.ErrNotSignedIn.Message):
		return " with --user and --password-file, or run edgectl as root on a node and without --node " +
			"(if edged is no service there: with --node DATA_DIR/edged.sock)"
	case is(record.ErrNotSignedIn):
		return "; check --user and its password"
	case is(record.ErrForbidden) && !says(err, " history", "deny rule", witness.ErrOnlyVotes.Message):
		return "; an admin can allow it with edgectl acl allow"
	case is(record.ErrUnknownUser):
		return "; `edgectl user list` lists all users"
	case is(record.ErrTooLarge):
		return "; send smaller records"
	case is(record.ErrNotReady) && !is(context.DeadlineExceeded) && !says(err, "damaged"): // That text says what to do.
		return "; check that the other nodes are running and reachable"
	case is(record.ErrTopicExists):
		return "; `edgectl topic alter` changes it"
	case is(client.ErrEncrypted):
		return "; name the cluster's ca.crt with --tls-ca"
	case is(client.ErrCertificate):
		return "; check that --tls-ca is the cluster's ca.crt, and that --tls-cert and --tls-key were made with it"
	case is(client.ErrNotNative), errors.As(err, &lost) && (is(io.EOF) || is(io.ErrUnexpectedEOF)):
		return "; --node needs the native port of a node, which is 7400 by default"
	case errors.As(err, &plain):
		return "; leave out --tls-ca if the nodes have no certificates"
	case errors.As(err, &lookup):
		return "; name another node with --node"
	case errors.As(err, &lost) && !is(record.ErrNoLeader):
		return "; is edged running there? Name another node with --node"
	}
	return ""
}

// about puts the subject before an error that does not begin with it.
func about(kind, name string, err error) error {
	if strings.HasPrefix(err.Error(), kind+" ") {
		return err
	}
	return fmt.Errorf("%s %s: %w", kind, name, err)
}
