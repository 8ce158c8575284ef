"""Reads a dataset, and writes a numbered checkpoint every second. The file /tmp/finish ends it early."""
import os
import pwd
import sys
import time

steps = int(sys.argv[1]) if sys.argv[1:] else 3
with open("data/coco/labels") as labels:
    print("labels:", labels.read().strip())
for step in range(1, steps + 1):
    with open("out/partial", "w") as file:
        file.write(f"{step}\n" * 10000)
    os.replace("out/partial", f"out/step-{step}.pt")
    print("saved", step, flush=True)
    if os.path.exists("/tmp/finish"):
        break
    time.sleep(1)
print("trained as", pwd.getpwuid(os.getuid()).pw_name)
