package node

import (
	"edged/internal/bridge"
	"edged/internal/listener"
	"edged/node/board"
	"edged/transport/mqtt"
	"edged/transport/secure"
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
	var keys *secure.Keys
	if err == nil {
		keys, err = n.ports.trust.LoadKeys(cfg)
	}
	var listenerKeys []*listener.Keys
	if err == nil {
		listenerKeys, err = n.ports.trust.LoadListenerKeys(cfg)
	}
	var users mqtt.Users
	if err == nil {
		users, err = cfg.MQTTLogins()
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
	n.live.Store(&cfg)
	n.ports.trust.UseKeys(keys)
	n.ports.trust.UseListenerKeys(listenerKeys)
	n.ports.mqttUsers.Store(&users)
	n.ports.mqttServer.Recheck()
	n.useBridges(specs)
	n.board.Clock.TrustAlways(cfg.ClockAlwaysTrusted())
	n.board.Wear.SetTBW(cfg.CardBytes())
	n.board.Events.Add(board.EventConfig, "the settings were read again")
	n.wake()
	return nil
}
