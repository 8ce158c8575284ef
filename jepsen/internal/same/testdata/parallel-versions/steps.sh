# A second training starts and ends while the first one runs. Each has a version of its own.
{
	until grep -qs 'started\|failed' "$TMPDIR/first"; do sleep 0.2; done
	run python train.py 0.2 > "$TMPDIR/second"
	echo
} | run python train.py 0.1 > "$TMPDIR/first"
cat "$TMPDIR/first" "$TMPDIR/second"
grep -H '^0' logs/*/*/metrics*.csv | sed 's/^/= /'
