import sys

from lightning.fabric.loggers import CSVLogger

logger = CSVLogger("logs")
logger.log_metrics({"lr": float(sys.argv[1])}, step=0)
logger.save()
print("started", flush=True)
sys.stdin.read()  # the steps decide how long it runs
