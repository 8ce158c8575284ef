package same

// A difference describes a scenario that does not end through rc as it does on a laptop.
type difference struct {
	reason string
	facts  []string // through rc; with them, the entry cannot excuse another fault
}

// differences has the scenarios that still differ, by their names.
var differences = map[string]*difference{
	"datasets-cache": {
		reason: "the cache's key has the path of the data, and each job has another directory",
		facts:  []string{"maps a row", "rows: 1", "maps a row", "rows: 1"},
	},
	"hydra-outputs": {
		reason: "a job has the host's time zone, so its directory sorts before that of an earlier local run",
		facts:  []string{"lr: 2 lr: 3 lr: 1"},
	},
	"lightning-resume": {
		reason: "the ignored checkpoints are not sent, so each job starts over",
		facts: []string{
			"starts at epoch 0", "best: epoch=1.ckpt",
			"starts at epoch 0", "best: epoch=3.ckpt",
			"starts at epoch 0", "best: epoch=3.ckpt",
			"checkpoints/epoch=1.ckpt checkpoints/epoch=3.ckpt checkpoints/last.ckpt",
		},
	},
	"lightning-versions": {
		reason: "the ignored logs are not sent, so the second job also writes version_0, and replaces the first",
		facts:  []string{"lr: 0.2"},
	},
	"make": {
		reason: "the ignored build directory is not sent, so each job lacks what the last one has built",
		facts:  []string{"compiles main.c", "compiles answer.c", "compiles main.c", "compiles answer.c", "failed: build/main"},
	},
	"mlflow-local-first": {
		reason: "the ignored store is not sent, so the job's run comes back in a second database",
		facts:  []string{"runs: [('run-1', {'loss': 1.0})]", "model: {'weight': 1}"},
	},
	"mlflow-runs": {
		reason: "the ignored store is not sent, so the second job replaces it; its models have paths of the host",
		facts:  []string{"runs: [('run-2', {'loss': 0.5})]", "failed: python look.py"},
	},
	"numba-cache": {
		reason: "the cache is in __pycache__, which is neither fetched nor sent",
		facts:  []string{"result: 4 compiled: True", "result: 4 compiled: True"},
	},
	"optuna-study": {
		reason: "the ignored database is not sent, so the second job's study replaces the first",
		facts:  []string{"trials: 3"},
	},
	"parallel-optuna": {
		reason: "the ignored database is not sent, and two running jobs cannot share a file",
		facts:  []string{"trials: 3"},
	},
	"parallel-versions": {
		reason: "two running jobs do not see each other's files, so both choose version_0",
		facts:  []string{"logs/lightning_logs/version_0/metrics.csv:0.2,0", "logs/lightning_logs/version_0/metrics.j-N.csv:0.1,0"},
	},
	"pipeline": {
		reason: "what a job has written is ignored, and so not sent to the next one",
		facts:  []string{"failed: python model.py train", "failed: python model.py sample"},
	},
	"pipeline-local-first": {
		reason: "the data that the laptop has prepared is ignored, and so not sent",
		facts:  []string{"failed: python model.py train", "failed: python model.py sample"},
	},
	"pytest-last-failed": {
		reason: "the next job does not get .pytest_cache, so all tests run again",
		facts:  []string{"runs the slow test", "runs the test of the answer", "runs the slow test", "runs the test of the answer"},
	},
	"torch-extension": {
		reason: "the build depends on the path of the source, and each job has another directory",
		facts:  []string{"compiled: True", "compiled: True"},
	},
	"trainer": {
		reason: "the ignored checkpoints are not sent, so the second job starts over, and the old ones stay",
		facts: []string{
			"resumes from None", "resumes from None",
			"out/checkpoint-2 out/checkpoint-4 out/checkpoint-6 out/checkpoint-8",
		},
	},
	"wandb-offline": {
		reason: "a job has no .git, so its run records no commit",
		facts: []string{
			"loss: ['1']", "has the commit: False", "has the saved file: True", "is the latest: False",
			"loss: ['2']", "has the commit: False", "has the saved file: True", "is the latest: True",
		},
	},
}
