"""Drives confluent-kafka; the command line is that of the Go package driver."""
import os
import sys
import threading
import time

import confluent_kafka
from confluent_kafka import Consumer, Producer


def say(line):
    sys.stdout.write(line.replace("\n", "; ") + "\n")
    sys.stdout.flush()


def common(bootstrap):
    """Signs in as the environment says."""
    config = {"bootstrap.servers": bootstrap}
    if "LOGIN_USER" in os.environ:
        config |= {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": os.environ["LOGIN_MECHANISM"],
                   "sasl.username": os.environ["LOGIN_USER"], "sasl.password": os.environ["LOGIN_PASSWORD"]}
    if "LOGIN_CA" in os.environ:
        config |= {"security.protocol": "SASL_SSL", "ssl.ca.location": os.environ["LOGIN_CA"]}
    return config


def produce(bootstrap, topic, mode, codec):
    config = common(bootstrap)
    if codec != "default":
        config["compression.type"] = codec
    if mode == "idempotent":
        config["enable.idempotence"] = True
    config |= dict(setting.split("=") for setting in os.environ.get("PRODUCER_SETTINGS", "").split())
    producer = Producer(config)

    def told(err, msg):
        value = msg.value().decode()
        if err is not None:
            say(f"fail {value} {err}")
        else:
            say(f"ack {value} {msg.partition()} {msg.offset()}")

    for line in sys.stdin:
        key, _, value = line.rstrip("\n").partition(" ")
        producer.produce(topic, key=key, value=value, on_delivery=told)
        producer.poll(0)
    producer.flush()


def owns(verb):
    """Says which partitions a member gets or gives up."""
    return lambda _, partitions: [say(f"{verb} {p.topic}/{p.partition} {time.time_ns() // 1000}") for p in partitions]


def consume(bootstrap, topic, group):
    names = {"GROUP_PROTOCOL": "group.protocol", "GROUP_ASSIGNOR": "group.remote.assignor", "GROUP_INSTANCE": "group.instance.id"}
    membership = {setting: os.environ[variable] for variable, setting in names.items() if variable in os.environ}
    consumer = Consumer({**common(bootstrap), **membership, "group.id": group, "auto.offset.reset": "earliest"})
    consumer.subscribe([topic], **({"on_assign": owns("gets"), "on_revoke": owns("gives")} if membership else {}))
    ended = threading.Event()
    threading.Thread(target=lambda: (sys.stdin.read(), ended.set()), daemon=True).start()
    while not ended.is_set():
        msg = consumer.poll(0.2)
        if msg is None:
            continue
        if msg.error():
            say(f"error {msg.error()}")
        else:
            say(f"rec {msg.partition()} {msg.offset()} {msg.value().decode()}")
    consumer.close()


def version():
    say(f"confluent-kafka {confluent_kafka.__version__}, librdkafka {confluent_kafka.libversion()[0]}")


{"version": version, "produce": produce, "consume": consume}[sys.argv[1]](*sys.argv[2:])
