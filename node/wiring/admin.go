package wiring

import (
	"edged/internal/admin"
	"edged/internal/loss"
	"edged/internal/refusals"
	"edged/node/address"
	"edged/node/address/nearest"
	"edged/node/backup"
	"edged/node/backup/lastbackup"
	"edged/node/cluster/leaders"
	"edged/node/config/sitefile"
	"edged/node/devices"
	"edged/node/health/lag"
	"edged/node/mqtt/queue"
	"edged/node/mqtt/roster"
	"edged/node/mqtt/route"
	"edged/node/repair/split"
	"edged/node/repair/stranded"
	"edged/node/retention/keeprule"
	"edged/node/security/certs"
	"edged/node/security/lock"
	"edged/node/security/pairing"
	"edged/node/security/userbatch"
	"edged/node/security/userops"
	"edged/node/security/visible"
	"edged/node/upgrade"
	"edged/transport/kafka/kafkaclients"
	"edged/transport/mqtt"
)

// AdminHandlers lists the calls that a node answers; see package admin.
func (b nativeBroker) AdminHandlers() []admin.Handler {
	copies := b.n.ports.mqttQueues.Load().Copies
	return []admin.Handler{
		split.Dismissal.Handle(b.n.split.Dismiss),
		stranded.Ask.HandleFrom(visible.Answer(b.n.gate.Describe, visible.Stranded)),
		split.AskPast.Handle(b.n.split.Past),
		split.AskGiveUp.Handle(b.n.planGiveUp),
		split.GiveUp.Handle(b.n.giveUp),
		backup.PauseCompaction.Handle(b.n.retention.PauseCompaction),
		keeprule.Explain.HandleFrom(visible.Answer(b.n.retention.Explain, keeprule.ShownTo)),
		keeprule.Preview.HandleFrom(visible.TopicOnly(b.n.retention.Preview,
			func(c keeprule.Change) string { return c.Topic })),
		queue.Copies.HandleFrom(visible.TopicOnly(copies, func(r queue.Range) string { return r.Topic })),
		route.Handler(func() (mqtt.Rules, error) { return b.n.Config().MQTTRules() }),
		route.Elsewhere.HandleFrom(b.n.findElsewhere),
		route.Logs.HandleFrom(b.n.listMQTTLogs),
		lag.GroupAgesHandler(b.n.serve.GroupAges),
		lag.RankHandler(b.n.serve.GroupActivities),
		roster.List.HandleFrom(b.n.mqttClients.Answer),
		kafkaclients.List.HandleFrom(b.n.listKafkaClients),
		userbatch.Add.HandleFrom(b.n.users.AddBatch),
		userops.Add.HandleFrom(b.n.users.AddWithRules),
		userops.Salts.Handle(b.n.users.Salts),
		userops.HasPassword.Handle(b.n.users.HasPassword),
		sitefile.Apply.HandleFrom(b.n.site.Answer),
		sitefile.Export.Handle(b.n.site.Export),
		nearest.List.Handle(b.n.reach.Guide().List),
		nearest.Check.Handle(b.n.reach.CheckAddresses),
		nearest.Machine.Handle(address.ListMachineAddresses),
		leaders.Choose.Handle(b.n.serve.ChooseLeader),
		certs.List.HandleFrom(visible.Answer(b.n.allCertificates, visible.Certificates)),
		devices.List.HandleFrom(b.n.ports.devices.List),
		devices.Choose.Handle(b.n.chooseDevice),
		devices.Forget.Handle(b.n.ports.devices.Forget),
		loss.List.HandleFrom(visible.Answer(b.n.losses.AllLosses(false), visible.Losses)),
		refusals.List.HandleFrom(b.n.listRefusals),
		lock.Describe.HandleFrom(b.n.describeLockTo),
		loss.Clear.Handle(b.n.losses.AllLosses(true)),
		lastbackup.Get.Handle(b.n.backups.Get),
		lastbackup.Done.Handle(b.n.backups.Done),
		lastbackup.Failed.Handle(b.n.backups.Failed),
		lastbackup.Forget.Handle(b.n.backups.Forget),
		pairing.Replace.Handle(b.n.pairer.Replace),
		pairing.Switch.Handle(b.n.pairer.Switch),
		pairing.Generation.Handle(b.n.pairer.Generation),
		pairing.Allow.Handle(b.n.pairer.Allow),
		pairing.Removed.Handle(b.n.pairer.Removed),
		pairing.Lockout.Handle(b.n.pairer.Lockout),
		pairing.Members.Handle(b.n.pairer.Members),
		pairing.PlanReplace.Handle(b.n.pairer.PlanReplace),
		pairing.Knows.Handle(b.n.pairer.Knows),
		upgrade.Status.Handle(b.n.upgrade.Status),
		upgrade.Finish.Handle(b.n.upgrade.Finish),
	}
}
