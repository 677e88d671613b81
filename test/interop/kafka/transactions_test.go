package kafka

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// txn is a transactional producer of a script. Its methods that end in Of make requests; the others ask and do not compare.
type txn struct {
	c        *conversation
	id       string
	producer int64
	epoch    int16
	next     map[int32]int32 // sequence by partition of the script's topic
}

func initOf(id string, timeout int32, producer int64, epoch int16) *kmsg.InitProducerIDRequest {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = &id, timeout, producer, epoch
	return req
}

// until asks again until done says so.
func (c *conversation) until(what string, done func() bool) {
	for limit := time.Now().Add(startLimit / 2); !done(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(limit) {
			c.fail("%s: waited in vain until %s", c.server.name, what)
		}
	}
}

// makeUnrolled makes the script's topic. Markers are decades younger than the records, for which Kafka would begin a new segment, and
// a fetch ends there.
func (c *conversation) makeUnrolled(partitions int32) string {
	return c.makeTopic("", partitions, "segment.ms", "9000000000000", "retention.ms", "-1")
}

// txn starts a producer. One with the same suffix is fenced.
func (c *conversation) txn(suffix string) *txn { return c.txnWithin(suffix, 60000) }

func (c *conversation) txnWithin(suffix string, timeout int32) *txn {
	x := &txn{c: c, id: c.topic + ".txn" + suffix, next: map[int32]int32{}}
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKey, find.CoordinatorType = x.id, 1
	c.until(x.id+" has a producer id", func() bool {
		c.ask(find, 2)
		resp := c.ask(initOf(x.id, timeout, -1, -1), 4).(*kmsg.InitProducerIDResponse)
		x.producer, x.epoch = resp.ProducerID, resp.ProducerEpoch
		return resp.ErrorCode == 0
	})
	return x
}

// as is the same producer with another transactional id, producer id or epoch.
func (x txn) as(suffix string, producer int64, epoch int16) *txn {
	x.id, x.producer, x.epoch = x.id+suffix, x.producer+producer, x.epoch+epoch
	return &x
}

// impostors compares a request of producers that are not x.
func (x *txn) impostors(of func(*txn) kmsg.Request) {
	x.c.compare("unknown transactional id", of(x.as(".none", 0, 0)))
	x.c.compare("other producer id", of(x.as("", 1000, 0)))
	x.c.compare("older epoch", of(x.as("", 0, -1)))
	x.c.compare("newer epoch", of(x.as("", 0, 1)))
	empty := *x
	empty.id = ""
	x.c.compare("empty transactional id", of(&empty))
}

func (x *txn) addOf(topic string, partitions ...int32) *kmsg.AddPartitionsToTxnRequest {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = x.id, x.producer, x.epoch
	req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: partitions}}
	return req
}

func (x *txn) addGroupOf(group string) *kmsg.AddOffsetsToTxnRequest {
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = x.id, x.producer, x.epoch, group
	return req
}

func (x *txn) endOf(commit bool) *kmsg.EndTxnRequest {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = x.id, x.producer, x.epoch, commit
	return req
}

func (x *txn) offsetOf(group, topic string, partition int32, offset int64) *kmsg.TxnOffsetCommitRequest {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = x.id, x.producer, x.epoch, group
	p := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	p.Partition, p.Offset = partition, offset
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{p}}}
	return req
}

// writeOf is the next batch of three records.
func (x *txn) writeOf(partition int32) *kmsg.ProduceRequest {
	req := produceOf(x.c.topic, partition, batchOf(from(x.producer, x.epoch, x.next[partition]), attributes(0x10)))
	req.TransactionID = &x.id
	return req
}

func describeOf(ids ...string) *kmsg.DescribeTransactionsRequest {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = ids
	return req
}

func producersOf(topic string, partitions ...int32) *kmsg.DescribeProducersRequest {
	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: partitions}}
	return req
}

func (x *txn) succeeds(what string, code int16) {
	if code != 0 {
		x.c.fail("%s: %s: %v", x.c.server.name, what, kerr.ErrorForCode(code))
	}
}

// write adds a partition and writes three records to it.
func (x *txn) write(partition int32) {
	x.succeeds("adding", x.c.ask(x.addOf(x.c.topic, partition), 3).(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode)
	x.succeeds("writing", x.c.ask(x.writeOf(partition), 9).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
	x.next[partition] += 3
}

func (x *txn) end(commit bool) {
	x.succeeds("ending", x.c.ask(x.endOf(commit), 3).(*kmsg.EndTxnResponse).ErrorCode)
	x.ended()
}

// ended waits until all markers are written.
func (x *txn) ended() {
	x.c.until(x.id+" has ended", func() bool {
		return strings.HasPrefix(x.c.ask(describeOf(x.id), 0).(*kmsg.DescribeTransactionsResponse).TransactionStates[0].State, "Complete")
	})
}

// second starts a producer whose epoch is not the first.
func (c *conversation) second() *txn {
	c.txn("")
	return c.txn("")
}

func (c *conversation) committedOf(from int64) *kmsg.FetchRequest {
	req := c.fetchOf(c.topic, from, 0)
	req.IsolationLevel = 1
	return req
}

func (c *conversation) offsetAt(isolation int8, timestamp int64) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp = timestamp
	req.IsolationLevel = isolation
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: c.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	return req
}

func (c *conversation) stableOf(group string) *kmsg.OffsetFetchRequest {
	req := offsetsOf(7, group, c.topic, 0, 1)
	req.RequireStable = true
	return req
}

// Requests of a producer to its coordinator.
func init() {
	of(22, "transactions", func(c *conversation) {
		c.makeUnrolled(1)
		x := c.txn("")
		c.compare("new id", initOf(x.id+".new", 60000, -1, -1))
		c.compare("known id", initOf(x.id, 60000, -1, -1))
		c.compare("no timeout", initOf(x.id, 0, -1, -1))
		c.compare("negative timeout", initOf(x.id, -1, -1, -1))
		c.compare("longest timeout", initOf(x.id, 900000, -1, -1))
		c.compare("too long a timeout", initOf(x.id, 900001, -1, -1))
		x = c.txn("")
		x.write(0)
		c.compare("during a transaction", initOf(x.id, 60000, -1, -1))
		c.txn("")
		c.compareIn("the transaction is aborted", c.committedOf(0), 11)
	})
	within(22, 3, 99, "next epoch", func(c *conversation) {
		x := c.second()
		c.compare("own epoch", initOf(x.id, 60000, x.producer, x.epoch))
		c.compare("repeated", initOf(x.id, 60000, x.producer, x.epoch))
		c.compare("older epoch", initOf(x.id, 60000, x.producer, x.epoch-1))
		c.compare("newer epoch", initOf(x.id, 60000, x.producer, x.epoch+5))
		c.compare("other producer id", initOf(x.id, 60000, x.producer+1000, x.epoch+1))
		c.compare("unknown transactional id", initOf(x.id+".none", 60000, x.producer+1000, 3))
		c.compare("without an epoch", initOf(x.id, 60000, x.producer, -1))
		c.compare("without a producer id", initOf(x.id, 60000, -1, x.epoch))
	})
	within(22, 4, 4, "timeout", func(c *conversation) { // Kafka looks for timeouts every 10 s
		topic := c.makeUnrolled(1)
		x := c.txnWithin("", 1000)
		x.write(0)
		x.ended()
		c.compareIn("what is read", c.committedOf(0), 11)
		c.compareIn("write", x.writeOf(0), 9)
		c.compareIn("add", x.addOf(topic, 0), 3)
		c.compareIn("commit", x.endOf(true), 3)
		c.compareIn("abort", x.endOf(false), 3)
		c.compare("next epoch", initOf(x.id, 60000, x.producer, x.epoch))
	})
	of(24, "plain", func(c *conversation) {
		topic, x := c.makeUnrolled(3), c.second()
		x.impostors(func(x *txn) kmsg.Request { return x.addOf(topic, 0) })
		c.compare("one", x.addOf(topic, 0))
		c.compare("again, and another", x.addOf(topic, 0, 1))
		c.compare("unknown topic", x.addOf(topic+".none", 0))
		c.compare("one of two is unknown", x.addOf(topic, 2, 7))
		c.compare("negative partition", x.addOf(topic, -1))
		c.compareIn("what was added", describeOf(x.id), 0)
	})
	of(25, "plain", func(c *conversation) {
		group, x := c.group(""), c.second()
		x.impostors(func(x *txn) kmsg.Request { return x.addGroupOf(group) })
		c.compare("first", x.addGroupOf(group))
		c.compare("again", x.addGroupOf(group))
		c.compareIn("commit without offsets", x.endOf(true), 3)
	})
	within(26, 5, 99, "new epochs", func(c *conversation) {
		c.makeUnrolled(1)
		x := c.second()
		c.compare("commit of nothing", x.endOf(true))
		for _, commit := range []bool{true, false} {
			name := map[bool]string{true: "commit", false: "abort"}[commit]
			c.compareIn("write before "+name, x.writeOf(0), 12)
			c.compare(name, x.endOf(commit))
			x.ended()
			c.compare(name+" again", x.endOf(commit))
			c.compareIn("write after "+name, x.writeOf(0), 12)
			x.epoch++
		}
		c.compareIn("write in the next", x.writeOf(0), 12)
		c.compare("late abort", x.as("", 0, -1).endOf(false))
		c.compare("commit of the next", x.endOf(true))
		x.ended()
		c.compare("abort of nothing", x.as("", 0, 1).endOf(false))
	})
	within(26, 0, 4, "plain", func(c *conversation) {
		c.makeUnrolled(1)
		x := c.second()
		c.compare("commit of nothing", x.endOf(true))
		c.compare("abort of nothing", x.endOf(false))
		for _, commit := range []bool{true, false} {
			name := map[bool]string{true: "commit", false: "abort"}[commit]
			x.write(0)
			if commit {
				x.impostors(func(x *txn) kmsg.Request { return x.endOf(true) })
			}
			c.compare(name, x.endOf(commit))
			x.ended()
			c.compare(name+" again", x.endOf(commit))
			c.compare("the opposite of "+name, x.endOf(!commit))
		}
		x.write(0)
		c.txn("")
		c.compare("fenced", x.endOf(true))
	})
}

// Offsets in a transaction.
func init() {
	of(28, "plain", func(c *conversation) {
		topic, group, x := c.makeUnrolled(2), c.group(""), c.second()
		c.compare("group not added", x.offsetOf(group, topic, 0, 4))
		c.ask(x.addGroupOf(group), 3)
		c.compare("first", x.offsetOf(group, topic, 0, 5))
		c.compare("unknown topic", x.offsetOf(group, topic+".none", 0, 5))
		c.compare("unknown partition", x.offsetOf(group, topic, 7, 5))
		long, text := x.offsetOf(group, topic, 1, 5), strings.Repeat("x", 5000)
		long.Topics[0].Partitions[0].Metadata = &text
		c.compare("long metadata", long)
		c.compare("older epoch", x.as("", 0, -1).offsetOf(group, topic, 0, 6))
		c.compare("other producer id", x.as("", 1000, 0).offsetOf(group, topic, 0, 6))
		c.compareIn("open", offsetsOf(7, group, topic, 0, 1), 7)
		c.compareIn("open, stable", c.stableOf(group), 7)
		x.end(true)
		c.compareIn("committed", c.stableOf(group), 7)
		c.ask(x.addGroupOf(group), 3)
		c.compare("second", x.offsetOf(group, topic, 0, 9))
		x.end(false)
		c.compareIn("aborted", c.stableOf(group), 7)
		c.ask(x.addGroupOf(group), 3)
		c.compare("third", x.offsetOf(group, topic, 0, 11))
		c.ask(commitOf(group, "", -1, topic, 0, 12, nil), 7)
		x.end(true)
		c.compareIn("a later plain commit", c.stableOf(group), 7)
	})
	within(28, 3, 99, "members", func(c *conversation) {
		topic, group, x := c.makeUnrolled(2), c.group(""), c.txn("")
		j := c.member(group)
		c.ask(x.addGroupOf(group), 3)
		as := func(label, member string, generation int32) {
			req := x.offsetOf(group, topic, 0, 5)
			req.MemberID, req.Generation = member, generation
			c.compare(label, req)
		}
		as("member", j.MemberID, j.Generation)
		as("other generation", j.MemberID, j.Generation+1)
		as("unknown member", "stranger", j.Generation)
		as("no member", "", -1)
		c.compareIn("deleting the group", &kmsg.DeleteGroupsRequest{Groups: []string{group}}, 2)
		x.end(true)
		c.compareIn("committed", c.stableOf(group), 7)
	})
}

func fetchTransactions(c *conversation) {
	topic, a, b := c.makeUnrolled(1), c.txn("a"), c.txn("b")
	c.fill(topic, 1) // 0 to 2
	a.write(0)       // 3 to 5
	b.write(0)       // 6 to 8
	c.compare("open", c.committedOf(0))
	c.compare("open, uncommitted", c.fetchOf(topic, 0, 0))
	c.compare("at the stable offset", c.committedOf(3))
	c.compare("beyond the stable offset", c.committedOf(7))
	a.end(false) // 9
	c.compare("aborted, another is open", c.committedOf(0))
	b.end(true) // 10
	c.compare("both ended", c.committedOf(0))
	c.compare("both ended, uncommitted", c.fetchOf(topic, 0, 0))
	c.compare("within the aborted", c.committedOf(4))
	c.compare("after its records", c.committedOf(7))
	c.compare("at its marker", c.committedOf(9))
	c.compare("after its marker", c.committedOf(10))
	a.write(0)
	a.end(true)
	a.write(0)
	a.end(false)
	c.compare("aborted twice", c.committedOf(0))
	c.ask(a.addOf(topic, 0), 3)
	a.end(false)
	c.compare("aborted without records", c.committedOf(19))
}

// Writers and readers.
func init() {
	within(0, 3, 99, "in a transaction", func(c *conversation) {
		topic, x := c.makeUnrolled(2), c.second()
		c.compare("before the transaction", x.writeOf(0))
		c.ask(x.addOf(topic, 0), 3)
		c.compare("first", x.writeOf(0))
		c.compare("repeated", x.writeOf(0))
		c.compare("partition not added", x.writeOf(1))
		x.next[0] = 9
		c.compare("gap", x.writeOf(0))
		x.next[0] = 3
		c.compare("older epoch", x.as("", 0, -1).writeOf(0))
		c.compare("plain batch", produceOf(topic, 0, batchOf(from(x.producer, x.epoch, 3))))
		x.end(true)
		c.compare("after the commit", x.writeOf(0))
		x.write(0)
		next := c.txn("")
		c.compare("fenced", x.writeOf(0))
		c.ask(next.addOf(topic, 0), 3)
		c.compare("next epoch", next.writeOf(0))
	})
	// Version 10 is that of kafka-go, for which edged itself leaves out markers and aborted records.
	within(1, 4, 9, "transactions", fetchTransactions)
	within(1, 11, 99, "transactions", fetchTransactions)
	within(2, 2, 99, "transactions", func(c *conversation) {
		topic, x := c.makeUnrolled(1), c.txn("")
		c.ask(produceOf(topic, 0, batchWith([]rec{{value: "a"}})), 7)
		both := func(label string) {
			for isolation, name := range []string{"uncommitted", "committed"} {
				c.compare(label+", "+name+", end", c.offsetAt(int8(isolation), -1))
				c.compare(label+", "+name+", start", c.offsetAt(int8(isolation), -2))
				c.compare(label+", "+name+", by time", c.offsetAt(int8(isolation), 1001))
				if c.version >= 7 {
					c.compare(label+", "+name+", newest", c.offsetAt(int8(isolation), -3))
				}
			}
		}
		c.ask(x.addOf(topic, 0), 3)
		both("added")
		x.write(0)
		both("open")
		x.end(false)
		both("aborted")
	})
}

// Requests of administrators.
func init() {
	of(27, "plain", func(c *conversation) {
		topic, x := c.makeUnrolled(1), c.second()
		abort := func(label string, x *txn, topic string, partition int32) {
			m := kmsg.NewWriteTxnMarkersRequestMarker()
			m.ProducerID, m.ProducerEpoch = x.producer, x.epoch
			m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic, Partitions: []int32{partition}}}
			c.compare(label, &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{m}})
		}
		x.write(0)
		abort("unknown topic", x, topic+".none", 0)
		abort("unknown partition", x, topic, 7)
		abort("older epoch", x.as("", 0, -1), topic, 0)
		abort("open transaction", x, topic, 0)
		c.until("the abort's marker can be read", func() bool {
			const latest, readCommitted = -1, 1
			answer := c.ask(c.offsetAt(readCommitted, latest), 5).(*kmsg.ListOffsetsResponse)
			return answer.Topics[0].Partitions[0].Offset > 0
		})
		c.compareIn("what is read", c.committedOf(0), 11)
	})
	of(61, "plain", func(c *conversation) {
		topic, x := c.makeUnrolled(2), c.txn("")
		c.compare("none", producersOf(topic, 0, 1))
		c.compare("unknown topic", producersOf(topic+".none", 0))
		c.compare("unknown partition", producersOf(topic, 7))
		c.ask(produceOf(topic, 1, batchOf(from(c.producerID(), 0, 0))), 9)
		c.compare("idempotent", producersOf(topic, 1))
		c.fill(topic, 1)
		x.write(0)
		c.compare("open", producersOf(topic, 0))
		x.end(true)
		c.compare("committed", producersOf(topic, 0))
	})
	of(65, "plain", func(c *conversation) {
		c.makeUnrolled(2)
		x := c.txn("")
		c.compare("new, and unknown", describeOf(x.id, x.id+".none"))
		c.compare("nothing", describeOf())
		c.compare("empty transactional id", describeOf(""))
		x.write(0)
		x.write(1)
		c.compare("open", describeOf(x.id))
		x.end(true)
		c.compare("committed", describeOf(x.id))
		x.write(0)
		x.end(false)
		c.compare("aborted", describeOf(x.id))
	})
	of(66, "plain", func(c *conversation) {
		c.makeUnrolled(1)
		idle, open, done := c.txn("idle"), c.txn("open"), c.txn("done")
		open.write(0)
		done.write(0)
		done.end(true)
		ours := []int64{idle.producer, open.producer, done.producer} // other scripts have left theirs
		list := func(label string, millis int64, producers []int64, states ...string) {
			req := kmsg.NewPtrListTransactionsRequest()
			req.ProducerIDFilters, req.StateFilters, req.DurationFilterMillis = slices.Clone(producers), states, millis
			c.compare(label, req)
		}
		list("all", -1, ours)
		list("one producer", -1, ours[:1])
		list("two states", -1, ours, "Ongoing", "Empty")
		list("unknown state", -1, ours, "Sleeping")
		list("known and unknown state", -1, ours, "CompleteCommit", "ongoing")
		list("older than an hour", 3600000, ours[1:])
	})
}
