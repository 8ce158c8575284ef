package checkpoint

import "testing"

func TestFilesThatAModelNeedsAreNeverReports(t *testing.T) {
	const large = SmallFile + 1
	for _, c := range []struct {
		name            string
		size            int64
		weights, report bool
	}{
		{"out/model.pt", 1, true, false},
		{"out/pipeline.pickle", 1, true, false},
		{"out/MODEL.SafeTensors", 1, true, false},
		{"out/epoch=3-val_loss=0.12.ckpt", 1, true, false},
		{"out/best_loss.npz", large, true, false},
		{"out/weights", large, true, false},
		{"out/weights", SmallFile, false, false},
		{"out/logs/config.json", 1, false, false},
		{"out/eval_config.json", 1, false, false},
		{"out/trainer_state.json", 1, false, false},
		{"out/hparams.yaml", 1, false, false},
		{"out/vocab.tsv", 1, false, false},
		{"out/labels.csv", 1, false, false},
		{"out/catalog.json", 1, false, false},
		{"out/acc.txt", 1, false, false},
		{"out/metrics.csv", 1, false, true},
		{"out/train.log", large, false, true},
		{"out/all_results.json", 1, false, true},
		{"out/losses.txt", 1, false, true},
		{"out/metrics", 1, false, true},
		{"out/events.out.tfevents.1700000000.box.1.0", large, false, true},
		{"out/mlflow.db-wal", 1, false, true},
	} {
		if weights, report := IsWeights(c.name, c.size), IsReport(c.name); weights != c.weights || report != c.report {
			t.Errorf("%s (%d bytes): weights %v and report %v, want %v and %v", c.name, c.size, weights, report, c.weights, c.report)
		}
	}
}
