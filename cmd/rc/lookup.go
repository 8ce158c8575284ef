package main

import (
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
)

// didYouMean returns the end of a message about an unknown word: the nearest known one, if it is near.
func didYouMean(word string, known []candidate) string {
	words := make([]string, len(known))
	for i, k := range known {
		words[i] = k.word
	}
	return human.NearestOf(word, words)
}

// each calls change for every name, also after an error. It returns the first error; for several names,
// it prints all of them.
func (a *app) each(names []string, change func(name string) error) (first error) {
	if len(names) == 1 {
		return change(names[0])
	}
	for _, name := range names {
		if a.outcome != nil {
			a.outcome.job = nil
		}
		if code := a.fail(change(name)); code != failure.ExitOK && first == nil {
			first = failure.Exit(code)
		}
		if a.interrupted() {
			break
		}
	}
	a.outcome = nil // every name has its own final object
	return first
}
