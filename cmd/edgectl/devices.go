package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"edged/client"
	"edged/internal/history/devices"

	"github.com/urfave/cli/v2"
)

const (
	devicesHelp = `A device is dead when its availability topic or will says so, or when its
regular messages stop. A forgotten device returns with its next message.`
	devicesBehind = "the node has not read all messages yet, so more devices may be dead"
	// shownValues bounds the values in a device's row, and shownDead the dead devices in the status.
	shownValues = 3
	shownDead   = 10
)

func devicesCommand() *cli.Command {
	cmd := described(leaf("devices", "", "show the MQTT devices with their main values, the dead ones first", nil, devicesList), devicesHelp)
	cmd.Subcommands = []*cli.Command{leaf("forget", "ID", "take a device off the list; its messages stay", nil, devicesForget)}
	return cmd
}

func devicesList(c *cli.Context) error {
	return withAdmin(c, func(ctx context.Context, cl client.Admin) error {
		began := time.Now()
		l, err := devices.List.Call(ctx, cl, devices.Request{})
		for err == nil && !l.Complete && time.Since(began) < c.Duration("timeout")/2 { // each request reads on
			time.Sleep(50 * time.Millisecond)
			l, err = devices.List.Call(ctx, cl, devices.Request{})
		}
		switch {
		case err != nil:
			return err
		case c.Bool("json"):
			return printJSON(c.App.Writer, l)
		case !l.Complete:
			_, _ = fmt.Fprintln(c.App.ErrWriter, devicesBehind)
		case l.Truncated:
			_, _ = fmt.Fprintln(c.App.ErrWriter, "some devices are left out: there are more MQTT topics than the node can follow")
		case len(l.Devices) == 0:
			return done(c, "no device has sent an MQTT message yet")
		}
		t := newTable("ID", "NAME", "SEEN", "STATE", "VALUES")
		for _, d := range l.Devices {
			state, texts := "-", []string{}
			for _, v := range d.Values[:min(len(d.Values), shownValues)] {
				texts = append(texts, strings.TrimSpace(v.Name+" "+v.Text+" "+v.Unit))
			}
			if d.Dead {
				state = "dead"
			}
			if d.Why != "" {
				texts = []string{d.Why}
			}
			t.row(printable(d.ID), printable(d.Name), seenText(d), state, printable(strings.Join(texts, ", ")))
		}
		return t.print(c.App.Writer)
	})
}

func seenText(d devices.Device) string {
	return spanText(max(time.Now().UnixMilli()-d.LastSeen, 0)) + " ago"
}

func devicesForget(c *cli.Context) error {
	return withAdmin(c, func(ctx context.Context, cl client.Admin) error {
		if _, err := devices.Forget.Call(ctx, cl, c.Args().First()); err != nil {
			return err
		}
		return done(c, "device %s is forgotten until its next message", printable(c.Args().First()))
	})
}

// deadDevices returns the devices that are reported as dead. An older node has none.
func deadDevices(ctx context.Context, cl client.Admin) devices.Listing {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	l, err := devices.List.Call(ctx, cl, devices.Request{Reported: true})
	l.Complete = l.Complete || err != nil
	return l
}

func deadDeviceRows(t *table, l devices.Listing) {
	for _, d := range l.Devices[:min(len(l.Devices), shownDead)] {
		t.row("dead device", printable(fmt.Sprintf("%s: %s; last seen %s", d.Name, d.Why, seenText(d))))
	}
	if more := len(l.Devices) - shownDead; more > 0 {
		t.row("dead devices", fmt.Sprintf("%d more; see: edgectl devices", more))
	}
	if !l.Complete {
		t.row("devices", devicesBehind)
	}
}
