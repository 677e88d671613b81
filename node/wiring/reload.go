package wiring

import (
	"errors"
	"fmt"
	"net"

	"edged/node/board"
	"edged/node/bridge"
	"edged/node/config/reload"
	"edged/node/declared"
	"edged/node/security/pairer"
	"edged/transport/mqtt"
)

// Config returns the settings in force: those of the start with what reloads have changed.
func (n *Node) Config() Config { return *n.live.Load() }

// Reload takes the result of config.Load and puts the settings in force that may change while the node runs
// (Setting.Reload), or none at all. The error is that of Load, or a *config.Error that names every changed setting that
// needs a restart. Each call is an event.
func (n *Node) Reload(cfg Config, err error) error {
	if err == nil {
		err = n.live.Load().CheckReload(cfg)
	}
	var secrets [][]byte
	if err == nil {
		secrets, err = cfg.ClusterSecrets() // like those below, also when the files have the names that they had
	}
	if err == nil {
		err = pairer.Certify(cfg, n.dataDir())
	}
	var useCerts func()
	if err == nil {
		useCerts, err = n.ports.trust.PrepareCertificates(cfg)
	}
	var users mqtt.Users
	if err == nil {
		users, err = cfg.MQTTLogins()
	}
	var site *declared.File
	if err == nil {
		site = declared.ReadFile(cfg)
		err = site.Err
	}
	if site != nil && site.Err != nil { // The status keeps showing the fault.
		n.site.Use(site)
	}
	var specs []bridge.Spec
	if err == nil {
		specs, err = cfg.MQTTBridges()
	}
	if err == nil {
		err = n.gossip.SetKeys(n.ports.trust.GossipKeys(secrets))
	}
	if err != nil {
		n.board.Events.Add(board.EventConfig, "the settings were not taken: "+inLine(err))
		return err
	}
	n.changeRules(func() {
		n.useSettings(cfg)
		useCerts()
		n.mqtt.useLogins(users)
	})
	n.bridges.Use(specs)
	n.site.Use(site)
	n.board.Clock.TrustAlways(cfg.ClockAlwaysTrusted())
	n.board.Wear.SetTBW(cfg.CardBytes())
	n.plainEvent(board.EventConfig, "the settings were read again")
	n.wake()
	return nil
}

// serveReload serves edged reload, on the Unix socket.
func (n *Node) serveReload(nc net.Conn) {
	err := reload.Serve(nc, func() error {
		if n.opts.Reload == nil {
			return errors.New("this node is part of another program, which has its settings")
		}
		err := n.Alive(n.ctx)
		switch {
		case n.shutdown.stopping.Load():
			return errors.New("the node is stopping")
		case err != nil:
			return fmt.Errorf("the node hangs: %w; restart it", err)
		}
		return n.opts.Reload()
	})
	if err != nil {
		n.log.Debug("edged reload got no answer", "err", err)
	}
}
