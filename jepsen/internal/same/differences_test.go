package same

// A difference describes a scenario that does not end through rc as it does on a laptop.
type difference struct {
	reason  string
	facts   []string // through rc; with them, the entry cannot excuse another fault
	then    string   // a script that adds facts about what rc has put elsewhere
	advised bool     // the scenario is the same after the command that rc prints
}

// differences has the scenarios that still differ, by their names.
var differences = map[string]*difference{
	"mlflow-local-first": {
		reason:  "the laptop's ignored store is not sent, so the job's run comes back in a second database",
		facts:   []string{"runs: [('run-1', {'loss': 1.0})]", "model: {'weight': 1}"},
		advised: true,
	},
	"numba-cache": {
		reason: "the cache is in __pycache__, which is neither fetched nor sent",
		facts:  []string{"result: 4 compiled: True", "result: 4 compiled: True"},
	},
	"parallel-optuna": {
		reason: "two running jobs cannot share a file, so the later one comes back in a second database",
		facts:  []string{"trials: 6", "trials: 6"},
		then:   "cd j-* && python ../look.py",
	},
	"parallel-versions": {
		reason: "two running jobs do not see each other's files, so both choose version_0",
		facts:  []string{"logs/lightning_logs/version_0/metrics.csv:0.2,0", "j-N/logs/lightning_logs/version_0/metrics.csv:0.1,0"},
		then:   "echo = $(grep -H '^0' j-*/logs/*/*/metrics.csv)",
	},
	"pipeline-local-first": {
		reason:  "the data that the laptop has prepared is ignored, and so not sent",
		facts:   []string{"failed: python model.py train", "failed: python model.py sample"},
		advised: true,
	},
	"pytest-last-failed": {
		reason: "the next job does not get .pytest_cache, so all tests run again",
		facts:  []string{"runs the slow test", "runs the test of the answer", "runs the slow test", "runs the test of the answer"},
	},
}
