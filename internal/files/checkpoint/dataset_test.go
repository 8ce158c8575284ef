package checkpoint

import "testing"

func TestPreparedTablesAreDatasetsButMetricsAreNot(t *testing.T) {
	for name, want := range map[string]bool{
		"data/clean.csv": true, "out/Train.jsonl": true, "features.sqlite": true,
		"train_loss.csv": false, "logs/train.csv": false, "test_predictions.csv": false, "mlflow.db": false, "data/plot.png": false,
	} {
		if got := IsDataset(name); got != want {
			t.Errorf("IsDataset(%q) = %t, want %t", name, got, want)
		}
	}
}
