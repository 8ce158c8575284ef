package checkpoint

import "strings"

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
