package client

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/xdg-go/scram"

	"edged/record"
	"edged/transport/wire"
)

const (
	// signInTime bounds in time how long a node may take to judge a password: it takes its time for wrong ones.
	signInTime = 15 * time.Second
	// deniedPause is how long the answer to a wrong password is taken for the next one as well.
	deniedPause = time.Second
)

// denied reports an error that lasts until somebody changes the users or the rules.
func denied(err error) bool {
	return errors.Is(err, record.ErrNotSignedIn) || errors.Is(err, record.ErrForbidden)
}

// signIn proves to the node who the client is, if the node asks for that. Both sides prove that they know the password.
func (cn *conn) signIn(ctx context.Context, r *bufio.Reader, cfg *Config) error {
	if !slices.Contains(cn.info.Features, wire.FeatureUsers) {
		return nil
	}
	if cfg.User == "" {
		return record.ErrNotSignedIn
	}
	ctx, cancel := context.WithTimeout(ctx, signInTime)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = cn.nc.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	client, err := scram.SHA256.NewClientUnprepped(cfg.User, cfg.Password, "")
	if err != nil {
		return fmt.Errorf("%w: %v", record.ErrNotSignedIn, err)
	}
	conv := client.NewConversation()
	text, err := conv.Step("")
	for err == nil {
		var resp wire.SignInResponse
		if err := cn.exchange(ctx, r, wire.APISignIn, &wire.SignInRequest{Mechanism: wire.Mechanism, Message: []byte(text)}, &resp); err != nil {
			return err
		}
		if text, err = conv.Step(string(resp.Message)); resp.Done && err == nil {
			return nil
		}
	}
	return fmt.Errorf("%w: the node does not know the password: %v", record.ErrNotSignedIn, err)
}
