package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"edged/client"
	"edged/internal/addrholder"
	"edged/internal/base/nearest"
	"edged/internal/progress"
	"edged/transport/wire"

	"github.com/urfave/cli/v2"
)

const (
	// addressUnit begins the name of the systemd unit that holds an address.
	addressUnit = "edged-address@"
	// inUseTimeout is how long a device that has the address may take to answer.
	inUseTimeout = time.Second
	// sharePoll separates two looks at a node that is to take part.
	sharePoll = 200 * time.Millisecond
)

// enabledUnits is where systemd links the units that start with the node.
const enabledUnits = "/etc/systemd/system/edged.service.wants"

func addressCommand() *cli.Command {
	share := leaf("share", "ADDRESS", "give the cluster one address, which a ready node holds", nil, addressShare)
	share.Description = `Run it as root on each node, with the same unused IPv4 address of the nodes'
network, outside the range of DHCP. MQTT, Kafka, HTTP and the page then work at
that address, whichever node fails. It needs keepalived and systemd.
edgectl doctor shows which node holds the address.`
	hold := leaf("hold", "ADDRESS", "do the work of share in the foreground, for a machine without systemd", nil,
		addressHold)
	hold.Description = `Run it as root, under a supervisor. If the node's data directory is not that of
/etc/edged/edged.toml, name its socket:
edgectl --node DATA_DIR/edged.sock address hold ADDRESS`
	return group("address", "share one address among the nodes",
		share,
		leaf("unshare", "", "stop holding the shared address on this node", nil, addressUnshare),
		hold,
	)
}

func addressArg(c *cli.Context) (netip.Addr, error) {
	if err := needsNode(c, ""); err != nil {
		return netip.Addr{}, err
	}
	text, _, _ := strings.Cut(strings.TrimSpace(c.Args().First()), "/") // People copy an address with its network.
	addr, err := netip.ParseAddr(text)
	if err != nil || !addr.Is4() {
		return addr, usage(c, "%q is no IPv4 address, such as 192.168.1.20", c.Args().First())
	}
	return addr, nil
}

func addressHold(c *cli.Context) error {
	addr, err := addressArg(c)
	if err != nil {
		return err
	}
	socket, err := pairingSocket(c)
	if err != nil {
		return err
	}
	return addrholder.Run(c.Context, addrholder.Config{Addr: addr, Socket: socket, Log: c.App.ErrWriter})
}

func addressShare(c *cli.Context) error {
	addr, err := addressArg(c)
	if err != nil {
		return err
	}
	if _, err := addrholder.Interface(addr); err != nil {
		return usage(c, "%v", err)
	}
	if _, err := addrholder.Program(); err != nil {
		return err
	}
	if _, err := pairingSocket(c); err != nil {
		return err
	}
	if localDial(c) == nil {
		return errors.New("no node on this machine answers this user; start edged, and type the command with sudo")
	}
	return withAdmin(c, func(ctx context.Context, cl client.Admin) error {
		if err := checkUnused(ctx, cl, addr); err != nil {
			return err
		}
		unit := addressUnit + addr.String() + ".service"
		if _, err := disableAddressUnits(ctx, unit); err != nil {
			return err
		}
		if err := changeUnit(ctx, "enable", unit); err != nil {
			return err
		}
		if err := awaitLease(ctx, cl, addr); err != nil {
			return fmt.Errorf("the node does not take part yet (%w); see why with: journalctl -u %s", err, unit)
		}
		return done(c, "this node takes part in holding %s; type the same command on the other nodes", addr)
	})
}

// checkUnused refuses the address of a node, and that of any device without a node. The holder of the address is a node.
func checkUnused(ctx context.Context, cl client.Admin, addr netip.Addr) error {
	md, err := cl.Metadata(ctx, []string{})
	if err != nil {
		return err
	}
	for _, node := range md.Nodes {
		if host, _, _ := net.SplitHostPort(node.Native); host == addr.String() {
			return fmt.Errorf("%s is the address of node %s; choose an unused address", addr, node.Name)
		}
	}
	if len(md.Nodes) > 0 && refusesConnections(ctx, addr, md.Nodes) {
		return fmt.Errorf("another device has the address %s; choose an unused one, outside the range of DHCP", addr)
	}
	return nil
}

// refusesConnections reports whether a device has the address, and listens at the native port of no node.
func refusesConnections(ctx context.Context, addr netip.Addr, nodes []wire.Node) bool {
	for _, node := range nodes {
		_, port, _ := net.SplitHostPort(node.Native) // After an error the dial fails in another way.
		dialer := net.Dialer{Timeout: inUseTimeout}
		nc, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(addr.String(), port))
		if err == nil {
			_ = nc.Close() // It only had to open.
		}
		if !errors.Is(err, syscall.ECONNREFUSED) {
			return false
		}
	}
	return true
}

// awaitLease waits until the node on this machine has heard from its holder.
func awaitLease(ctx context.Context, cl client.Admin, addr netip.Addr) error {
	for {
		checked, err := nearest.Check.CallAt(ctx, cl, defaultNode, struct{}{})
		if err != nil || checked.Shared == addr {
			return err
		}
		if !progress.Sleep(ctx, sharePoll) {
			return ctx.Err()
		}
	}
}

func addressUnshare(c *cli.Context) error {
	if err := needsNode(c, ""); err != nil {
		return err
	}
	disabled, err := disableAddressUnits(c.Context, "")
	switch {
	case err != nil:
		return err
	case len(disabled) == 0:
		return done(c, "this node takes part in no shared address")
	}
	return done(c, "this node no longer holds %s", strings.Join(disabled, ", "))
}

// disableAddressUnits stops and disables the units of all addresses, except one unit. It returns their addresses.
func disableAddressUnits(ctx context.Context, except string) (addresses []string, _ error) {
	links, _ := filepath.Glob(filepath.Join(enabledUnits, addressUnit+"*.service")) // The pattern is valid.
	for _, link := range links {
		unit := filepath.Base(link)
		if unit == except {
			continue
		}
		if err := changeUnit(ctx, "disable", unit); err != nil {
			return nil, err
		}
		addresses = append(addresses, strings.TrimSuffix(strings.TrimPrefix(unit, addressUnit), ".service"))
	}
	return addresses, nil
}

// changeUnit enables and starts a unit, or disables and stops it.
func changeUnit(ctx context.Context, verb, unit string) error {
	out, err := exec.CommandContext(ctx, "systemctl", verb, "--now", "--no-ask-password", unit).CombinedOutput()
	if err != nil {
		return fmt.Errorf("systemctl %s %s has failed (%w): %s; it needs sudo. "+
			"Without systemd, let your supervisor run: edgectl address hold ADDRESS",
			verb, unit, err, bytes.TrimSpace(out))
	}
	return nil
}
