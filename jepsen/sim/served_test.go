package sim

import (
	"flag"
	"os"
	"slices"
	"testing"

	"rcd/model"
)

var servedFlag = flag.Int("sim.served", 15, "how many seeds to run with served results")

// minServed is the number of seeds from which on each of expectedServed must have occurred.
const minServed = 500

var expectedServed = []string{
	"files fetched from another host", "files outside of the paths stored", "job moved with files outside of its paths",
	"job returned after a failed fetch", "fetch failed: " + model.UnsavedHostAway.Text(),
	"fetch failed: " + model.UnsavedDeleted.Text(), "fetch failed: " + model.UnsavedUnreadable.Text(),
	"job waits for a silent host", "job got the files of a host that has returned", "job started from its fallback",
	"job started without a silent host by its owner", "job started without a silent host after a day",
	"fallback deleted", "superseded directory deleted", "results released", "release refused", "last copy evicted",
	"last resort", "controller replaced",
	"retry waits for a silent host", "job retried with its files after its wait",
	"job retried without its host after its wait", "wait of a retry ended by its owner", "note about lost work",
	"stoppable job without retries lost", "time set back", "job tries a full host again",
}

func TestLastCopiesStayAtTheLatestLevel(t *testing.T) {
	// About one seed in fifteen releases results, and any change of the scheduler picks other seeds.
	const maxSeeds = 100
	missing, batch := []string{"results released", "fetched copy evicted"}, max(*servedFlag/3, 1)
	for done := 0; len(missing) > 0 && done < maxSeeds; done += batch {
		sum := sweepSeeds(t, *firstFlag+uint64(done), batch, Options{served: true, latest: true}, func(seed uint64, err error) bool {
			t.Errorf("seed %d: %v", seed, err)
			return *failFast
		})
		missing = slices.DeleteFunc(missing, func(name string) bool { return sum[name] > 0 })
	}
	if len(missing) > 0 {
		t.Errorf("too little coverage: %q never occurred", missing)
	}
}

func TestLawsHoldWithServedResults(t *testing.T) {
	o, first, seeds := Options{served: true}, *firstFlag, *servedFlag
	if *seedFlag != 0 {
		first, seeds = *seedFlag, 1
		if *verbose {
			o.Out = os.Stdout
		}
	}
	sum := sweepSeeds(t, first, seeds, o, func(seed uint64, err error) bool {
		t.Errorf("seed %d: %v\nreplay: go test ./jepsen/sim -run %s -sim.seed=%[1]d -sim.steps=%[4]d -sim.v", seed, err, t.Name(), *stepsFlag)
		return *failFast
	})
	for _, name := range expectedServed {
		t.Logf("%6d %s", sum[name], name)
		if sum[name] == 0 && seeds >= minServed && !t.Failed() {
			t.Errorf("too little coverage: %q never occurred", name)
		}
	}
}
