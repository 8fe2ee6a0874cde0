#!/usr/bin/python3
"""Processor time of GET and SET over TLS, beside Redis or Valkey over TLS.

usage: REDIS_SERVER=valkey-server bench/tls_bench.py [--slices N]

Neither keeps anything on disk.  Both get the same load in alternating slices, from 50 connections
with certificates; each row is the median of the ratios of neighbouring slices.
"""
import argparse
import os
import subprocess
import tempfile

import servers

KEYS = 100_000
REQUESTS = {1: 40_000, 16: 400_000}     # of a slice, by the depth of the pipeline


def cost_us(server: servers.Server, port: int, home: str, test: str, pipeline: int) -> float:
    before = servers.cpu_of([server])
    subprocess.run(["taskset", "-c", servers.LOAD_CORE, "redis-benchmark", "-p", str(port), "--tls",
                    "--cacert", "ca.crt", "--cert", "client.crt", "--key", "client.key", "-t", test,
                    "-n", str(REQUESTS[pipeline]), "-P", str(pipeline), "-r", str(KEYS), "-d",
                    str(servers.VALUE_BYTES), "-q"], check=True, capture_output=True, cwd=home)
    return float(servers.cpu_of([server]) - before) * 1e6 / REQUESTS[pipeline]


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--slices", type=int, default=5)
    slices = parser.parse_args().slices
    with tempfile.TemporaryDirectory(prefix="minidb-tls-") as home:
        subprocess.run([servers.MINIDB + "-cli", "certificates", home, "node"], check=True,
                       capture_output=True)
        files = ["--tls-cert-file", f"{home}/node.crt", "--tls-key-file", f"{home}/node.key",
                 "--tls-ca-cert-file", f"{home}/ca.crt", "--appendonly", "no", "--tls-port"]
        ports = [servers.free_port(), servers.free_port()]
        sides = [servers.minidb(os.path.join(home, "data"), *files, str(ports[0])),
                 servers.redis("--save", "", *files, str(ports[1]), directory=home)]
        for server in sides:
            servers.fill(server, KEYS)
        for test in ("get", "set"):
            for pipeline in REQUESTS:
                costs = [[cost_us(server, port, home, test, pipeline)
                          for server, port in zip(sides, ports)] for _ in range(slices)]
                costs.sort(key=lambda pair: pair[0] / pair[1])
                ours, theirs = costs[slices // 2]
                print(f"{test.upper()} at pipeline {pipeline:2}: {ours / theirs:.2f} "
                      f"({ours:.2f} and {theirs:.2f} us)", flush=True)
        for server in sides:
            server.stop()


if __name__ == "__main__":
    main()
