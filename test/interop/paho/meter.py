"""Runs one paho-mqtt client with its default settings. troubles_clients_test.go has its arguments and lines."""
import queue
import sys
import threading

import paho.mqtt.client as mqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

host, name, version, session, qos = sys.argv[1:]
persistent = session == "persistent"
events = queue.Queue()  # The main thread handles all events, so no answer overtakes the id of its message.
values = {}  # by message id


def say(*words):
    print(" ".join(map(str, words)), flush=True)


def connected(reason):
    if reason.is_failure:
        say("error", reason)
        return
    say("connected")
    client.subscribe(name + "/#", int(qos))


def publish(value):
    values[client.publish(name, value, int(qos)).mid] = value
    if version == "5" and not persistent:
        client.publish(name + "/live", "live " + value)


def answered(mid, reason):
    if mid not in values:  # The message had QoS 0.
        return
    if reason.is_failure:
        say("fail", values.pop(mid), reason)
    else:
        say("ack", values.pop(mid), -1, -1)


def received(message):
    if message.topic == name:
        say("rec", -1, -1, message.payload.decode())
    else:
        say(message.payload.decode())


def read_input():
    for line in sys.stdin:
        events.put((publish, line.strip()))
    events.put((sys.exit,))


client_options = {"client_id": name} if persistent else {}
connect_options = {}
if version == "5":
    client_options["protocol"] = mqtt.MQTTv5
    if persistent:
        properties = Properties(PacketTypes.CONNECT)
        properties.SessionExpiryInterval = 86400
        connect_options = {"clean_start": False, "properties": properties}
elif persistent:
    client_options["clean_session"] = False

client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, **client_options)
client.on_connect = lambda c, u, flags, reason, p: events.put((connected, reason))
client.on_publish = lambda c, u, mid, reason, p: events.put((answered, mid, reason))
client.on_message = lambda c, u, message: events.put((received, message))
client.connect(host, **connect_options)
client.loop_start()
threading.Thread(target=read_input, daemon=True).start()
while True:
    handle, *arguments = events.get()
    handle(*arguments)
