package checkpoint

import "strings"

// IsModel is like IsWeights, but counts a large file only if its path suggests a model.
func IsModel(name string, size int64) bool {
	isNamed := hasWord(strings.ToLower(name), weightsWords)
	return HasModelExtension(name) || ShardSet(name) != "" || (isNamed && IsWeights(name, size))
}

// SuggestsData reports whether a path suggests a dataset or a cache. Its .pt, .bin and .pkl files
// are then probably no models.
func SuggestsData(name string) bool {
	return hasWord(strings.ToLower(name), []string{"cache", "corpus", "data", "dataset", "packages"})
}

// SuggestsRuns reports whether a directory's name suggests that trainings write to it.
func SuggestsRuns(name string) bool {
	words := []string{"checkpoint", "ckpt", "exp", "experiment", "log", "model", "out", "output", "result", "run", "save", "saved", "weight"}
	return hasWord(strings.ToLower(name), words)
}
