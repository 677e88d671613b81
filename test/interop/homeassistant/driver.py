"""Runs Home Assistant's core with its MQTT integration, and nothing that uses the network otherwise.

    driver.py version
    driver.py run HOST PORT CONFIG-DIR

It reads these lines:

    count            answers "count ENTITIES SUBSCRIPTIONS STATE=NUMBER...", of the sensors
    turn_on ENTITY   calls that service of a switch; turn_off likewise
    phone            answers "phone RUNS STATE MESSAGES": how often an automation has run, the state of
                     sensor.dead_devices, and what notify.mobile_app_phone was given, with "|" between the messages

It loads the automations and templates of CONFIG-DIR/configuration.yaml.

It signs in with LOGIN_USER and LOGIN_PASSWORD, if they are set.
"""

import asyncio
import collections
import logging
import os
import pathlib
import sys
from unittest import mock

from homeassistant import bootstrap, config, config_entries, const, core, loader, setup


class Phone:
    """Stands in for the companion app."""

    def __init__(self, hass):
        self.hass = hass
        self.runs = 0
        self.messages = []
        hass.services.async_register("notify", "mobile_app_phone", self.notify)
        hass.bus.async_listen("automation_triggered", self.count_run)

    async def notify(self, call):
        self.messages.append(call.data["message"])

    async def count_run(self, _event):
        self.runs += 1

    def report(self):
        if any(s.attributes.get("current") for s in self.hass.states.async_all("automation")):
            return  # A run that has not ended may still notify.
        sensor = self.hass.states.get("sensor.dead_devices")
        print("phone", self.runs, sensor and sensor.state, "|".join(self.messages), flush=True)


async def start(host, port, config_dir):
    pathlib.Path(config_dir, "configuration.yaml").touch()
    hass = core.HomeAssistant(config_dir)
    hass.config.skip_pip = True
    loader.async_setup(hass)
    hass.config_entries = config_entries.ConfigEntries(hass, {})
    await bootstrap.async_load_base_functionality(hass)
    # The web server is not needed, and its setup looks for the machine's addresses.
    hass.http = mock.Mock()
    hass.config.components.update(("http", "file_upload", "websocket_api"))
    await setup.async_setup_component(hass, "homeassistant", {})
    data = {"broker": host, "port": port}
    if "LOGIN_USER" in os.environ:
        data.update(username=os.environ["LOGIN_USER"], password=os.environ["LOGIN_PASSWORD"])
    if hass.config_entries.async_entries("mqtt"):  # This is a restart.
        await setup.async_setup_component(hass, "mqtt", {})
    else:
        entry = config_entries.ConfigEntry(version=1, minor_version=1, domain="mqtt", title="edged", source="user", data=data)
        await hass.config_entries.async_add(entry)
    [entry] = hass.config_entries.async_entries("mqtt")
    if entry.state is not config_entries.ConfigEntryState.LOADED:
        sys.exit(f"the MQTT integration is in the state {entry.state}")
    settings = await config.async_hass_config_yaml(hass)
    for key in settings:
        if not await setup.async_setup_component(hass, key.split()[0], settings):
            sys.exit(f"the setup of {key} has failed")
    return hass


def count(hass):
    of_recipe = ("dead_devices", "edged_alarm")
    states = collections.Counter(s.state for s in hass.states.async_all("sensor") if s.object_id not in of_recipe)
    filters = {s.topic for s in hass.data["mqtt"].client.subscriptions}
    print("count", states.total(), len(filters), *(f"{k}={n}" for k, n in sorted(states.items())), flush=True)


async def run(host, port, config_dir):
    hass = await start(host, int(port), config_dir)
    phone = Phone(hass)
    await hass.async_start()
    while words := (await asyncio.to_thread(sys.stdin.readline)).split():
        if words[0] == "count":
            count(hass)
        elif words[0] == "phone":
            phone.report()
        else:
            await hass.services.async_call("switch", words[0], {"entity_id": words[1]})
    await hass.async_stop()


if sys.argv[1] == "version":
    print(const.__version__)
else:
    logging.basicConfig(level=logging.WARNING)
    asyncio.run(run(*sys.argv[2:]))
