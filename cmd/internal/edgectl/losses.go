package edgectl

import (
	"context"
	"fmt"
	"strings"
	"time"

	"edged/client"
	"edged/internal/loss"
	"edged/record"

	"github.com/urfave/cli/v2"
)

const lossesHelp = `A loss is an acknowledged record that was dropped before an MQTT session, a
bridge, upstream or a consumer group got it. The status shows it for 24 hours
of running, or until --clear. Its events stay.`

func lossesCommand() *cli.Command {
	return described(leaf("losses", "", "show which readers have lost records", []cli.Flag{
		&cli.BoolFlag{Name: "clear", Usage: "take these losses out of the status", DisableDefaultText: true},
	}, showLosses), lossesHelp)
}

func showLosses(c *cli.Context) error {
	op := loss.List
	if c.Bool("clear") {
		op = loss.Clear
	}
	return withAdmin(c, func(ctx context.Context, cl client.Admin) error {
		all, err := op.Call(ctx, cl, struct{}{})
		if err != nil {
			return err
		}
		if c.Bool("json") {
			err = printJSON(c.App.Writer, all)
		} else {
			_, err = fmt.Fprint(c.App.Writer, lossesText(all.Losses, c.Bool("clear")))
		}
		if err == nil && len(all.Unanswered) > 0 {
			err = &namedError{"the losses of " + strings.Join(all.Unanswered, ", ") + " are unknown; repeat this when every node answers", record.ErrTimeout}
		}
		return err
	})
}

func lossesText(entries []loss.Entry, cleared bool) string {
	if len(entries) == 0 {
		return "the status shows no losses\n"
	}
	var text strings.Builder
	for _, e := range entries {
		if !e.At.IsZero() {
			text.WriteString(e.At.Local().Format(time.DateTime) + "  ")
		}
		text.WriteString(printable(e.String()) + "\n")
	}
	if cleared {
		text.WriteString("the status no longer shows these losses\n")
	}
	return text.String()
}
