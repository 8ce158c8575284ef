package gpumodel

import (
	"strconv"
	"strings"
	"unicode"

	"rcd/internal/text/typed"
)

// Labels returns the keys of the labels by which a device has a name such as a100, rtx3090 or
// a100_80gb, or nil. Each part of the name must be whole words of the model, so that a10 is not an
// A100, or the size of the memory.
func Labels(d map[string]string, name string) (found []string) {
	for _, part := range modelWords(name) {
		switch {
		case hasWords(d["model"], part):
			found = append(found, "model")
		case hasWords(d["profile"], part):
			found = append(found, "profile")
		case hasWords(d["vendor"], part):
		case part == "tesla" && d["vendor"] == "nvidia" && len(name) > len(part):
			// NVIDIA dropped this brand from the names of newer models.
		case hasMemory(d["vram"], part):
			found = append(found, "vram")
		default:
			return nil
		}
	}
	return found
}

// modelWords splits a name into words in lower case. 80GB becomes 80g.
func modelWords(name string) []string {
	words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	for i, word := range words {
		if strings.HasSuffix(word, "gb") {
			words[i] = word[:len(word)-1]
		}
	}
	return words
}

// hasWords reports whether part is one or more consecutive words of a name, without what is between them.
func hasWords(name, part string) bool {
	words := modelWords(name)
	for i := range words {
		for j := i + 1; j <= len(words); j++ {
			if strings.Join(words[i:j], "") == part {
				return true
			}
		}
	}
	return false
}

// hasMemory reports whether a GPU is sold with the memory in part, such as 80g. The driver reports up to 7% less.
func hasMemory(vram, part string) bool {
	gib, err := strconv.Atoi(strings.TrimSuffix(part, "g"))
	bytes, errSize := typed.Size(vram)
	share := float64(bytes) / (1 << 30) / float64(gib)
	return err == nil && errSize == nil && share > 0.92 && share < 1.02
}
