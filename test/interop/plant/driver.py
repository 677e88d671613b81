"""A Modbus server and an OPC UA server on loopback, for Telegraf.

    driver.py run MODBUS-PORT OPCUA-PORT

Each line of input is a number. Holding register 0 gets ten times that, and the variable ns=2;s=Pressure the number.
"""

import asyncio
import sys

from asyncua import Server, ua
from pymodbus.datastore import ModbusSequentialDataBlock, ModbusServerContext, ModbusSlaveContext
from pymodbus.server import ModbusTcpServer

READ_HOLDING_REGISTERS = 3


async def run(modbus_port, opcua_port):
    boiler = ModbusSlaveContext(hr=ModbusSequentialDataBlock(0, [0]), zero_mode=True)
    await ModbusTcpServer(ModbusServerContext({1: boiler}, single=False), address=("127.0.0.1", int(modbus_port))).listen()
    press = Server()
    await press.init()
    press.set_endpoint(f"opc.tcp://127.0.0.1:{opcua_port}")
    press.set_security_policy([ua.SecurityPolicyType.NoSecurity])
    namespace = await press.register_namespace("urn:press")
    pressure = await press.nodes.objects.add_variable(ua.NodeId("Pressure", namespace), "Pressure", 0.0)
    async with press:
        while line := await asyncio.to_thread(sys.stdin.readline):
            boiler.setValues(READ_HOLDING_REGISTERS, 0, [round(float(line) * 10)])
            await pressure.write_value(float(line))
            print("has", line.strip(), flush=True)


asyncio.run(run(*sys.argv[2:]))
