package e2e

import "testing"

func TestAllRanksFetchServedResultsAndShareOnePort(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.AddHost("far", 2)
	c.MustRC("settings", "max_bundle_bytes", "2000000")
	source := c.submit("run", "-n", "--detach", "-d", "box:gpu0", "--results", "model", "--", "sh", "-c", "head -c 9000000 /dev/urandom >model")
	const script = `[ $(wc -c <model) = 9000000 ] && cd $1 && touch $MASTER_PORT.$NODE_RANK || exit
		until [ -e $MASTER_PORT.0 ] && [ -e $MASTER_PORT.1 ]; do sleep 0.1; done`
	c.MustRC("run", "-n", "--hosts", "2", "--gpus", "1", "--max-runtime", "30s", "--from", source, "--", "sh", "-c", script, "sh", c.SharedDir())
}
