"""Copies a topic in transactions with confluent-kafka; main.go describes the command line."""
import itertools
import os
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

# It is never a static member: one of librdkafka can fence itself when its coordinator restarts, with Apache Kafka too.
bootstrap, source, target, group, name, _ = sys.argv[1:]
producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": name, "transaction.timeout.ms": 30000})
consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False,
                     "session.timeout.ms": 10000})


def retried(call, *args):
    while True:
        try:
            return call(*args)
        except KafkaException as e:
            if not e.args[0].retriable():
                raise
            print(e, file=sys.stderr)


def send_offsets(offsets):
    """Ends the program if librdkafka hangs, as it can after the group's coordinator has left the list of brokers.

    A node wakes it by closing its connection, but only once for each call (see transport/kafka/unhang.go).
    https://github.com/confluentinc/librdkafka/issues/5511
    """
    def give_up():
        os.write(2, b"send_offsets_to_transaction hangs\n")
        os._exit(1)

    watchdog = threading.Timer(20, give_up)
    watchdog.start()
    try:
        retried(producer.send_offsets_to_transaction, offsets, consumer.consumer_group_metadata())
    finally:
        watchdog.cancel()


def copy(records, commit):
    """Returns whether the transaction is committed."""
    ends = {r.partition(): TopicPartition(source, r.partition(), r.offset() + 1) for r in records}
    producer.begin_transaction()
    try:
        for r in records:
            producer.produce(target, key=r.key(), value=r.value())
        producer.flush()
        send_offsets(list(ends.values()))
        time.sleep(0.2)
        if commit:
            retried(producer.commit_transaction)
            return True
    except KafkaException as e:
        if not e.args[0].txn_requires_abort():
            raise
        print(e, file=sys.stderr)
    retried(producer.abort_transaction)
    return False


def rewind(records):
    first = {}
    for r in records:
        first.setdefault(r.partition(), r.offset())
    for p in consumer.assignment():
        if p.partition in first:
            p.offset = first[p.partition]
            consumer.seek(p)


def poll():
    """Returns records. It drops those that were polled before a rebalance, because their partitions may have moved."""
    polled.clear()
    while len(polled) < 500 and (r := consumer.poll(0 if polled else 1)) is not None:
        if r.error() and r.error().code() == KafkaError._FATAL:
            raise KafkaException(r.error())
        if r.error():
            print(r.error(), file=sys.stderr)
        else:
            polled.append(r)
    return polled


polled = []
retried(producer.init_transactions)
consumer.subscribe([source], on_revoke=lambda *_: polled.clear())
for n in itertools.count(1):
    while not poll():
        pass
    if copy(polled, n % 5 != 0):
        print("commit", flush=True)
    else:
        print("abort", flush=True)
        rewind(polled)
