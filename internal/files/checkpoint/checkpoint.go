package checkpoint

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// SmallFile is the maximum size of a small file in bytes. Plots, logs and metrics usually fit
// within this limit, and most models do not.
const SmallFile = 10 << 20

var modelExtensions = []string{
	".bin", ".ckpt", ".distcp", ".gguf", ".h5", ".joblib", ".keras", ".msgpack", ".onnx", ".pickle",
	".pkl", ".pt", ".pth", ".safetensors",
}

// Keep these lists short, because the two kinds of mistake differ in cost. An unrecognized report
// is treated as part of a checkpoint, so its local copy only becomes outdated. A checkpoint file
// that is mistaken for a report is updated without its weights, which damages the checkpoint.
var (
	reportExtensions = []string{
		".csv", ".tsv", ".jsonl", ".log", ".out", ".err", ".db", ".sqlite", ".sqlite3",
		".png", ".jpg", ".jpeg", ".gif", ".svg", ".pdf", ".html", ".mp4", ".wav",
	}
	// reportWords mark a file as a report if its name contains one of them and its extension is in
	// textExtensions.
	reportWords    = []string{"eval", "history", "log", "loss", "metric", "result", "score", "summary"}
	textExtensions = []string{"", ".json", ".txt"}
	// modelWords identify files that a model needs although they look like reports, such as
	// vocab.tsv and eval_config.json.
	modelWords = []string{"config", "label", "tokenizer", "vocab"}
)

// HasModelExtension reports whether a name has the extension of a model, such as .pt.
func HasModelExtension(name string) bool {
	return slices.Contains(modelExtensions, strings.ToLower(path.Ext(name)))
}

// IsWeights reports whether a file probably contains model weights: either it has a model
// extension, or it is larger than SmallFile and IsReport is false for it.
func IsWeights(name string, size int64) bool {
	return HasModelExtension(name) || (size > SmallFile && !IsReport(name))
}

// shardNumber matches the numbering of Hugging Face, GGUF and TensorFlow shards, and of PyTorch's
// distributed checkpoints. It requires five digits so that it does not match a complete model such
// as epoch-3-of-10.pt.
var shardNumber = regexp.MustCompile(`\d{5}-of-\d{5,}|^__\d+_\d+\.distcp$`)

// ShardSet returns a key that is equal for all shards of one model in one directory, such as
// model-00001-of-00002.safetensors and model-00002-of-00002.safetensors. It returns "" if the file
// is not a model shard.
func ShardSet(name string) string {
	dir, base := path.Split(name)
	isModel := HasModelExtension(base) || strings.HasPrefix(path.Ext(base), ".data-") // excludes dataset shards
	if !isModel || !shardNumber.MatchString(base) {
		return ""
	}
	return dir + shardNumber.ReplaceAllString(base, "*")
}

// IsReport reports whether a name suggests a log, a table, a plot or metrics.
func IsReport(name string) bool {
	base := strings.ToLower(path.Base(name))
	// A SQLite journal is classified like its database.
	for _, journal := range []string{"-journal", "-wal", "-shm"} {
		base = strings.TrimSuffix(base, journal)
	}
	switch extension := path.Ext(base); {
	case HasModelExtension(base), hasWord(base, modelWords):
		return false
	case slices.Contains(reportExtensions, extension), strings.Contains(base, ".tfevents."):
		return true
	default:
		return slices.Contains(textExtensions, extension) && hasWord(base, reportWords)
	}
}

// IsDataset reports whether a name suggests a table of prepared data, such as data/train.jsonl.
// IsReport is also true for most of these.
func IsDataset(name string) bool {
	name = strings.ToLower(name)
	isTable := slices.Contains([]string{".csv", ".tsv", ".jsonl", ".db", ".sqlite", ".sqlite3"}, path.Ext(name))
	dataWords := []string{"corpus", "data", "dataset", "dev", "feature", "split", "test", "train", "val", "valid", "validation"}
	return isTable && hasWord(name, dataWords) && !hasWord(name, reportWords) && !hasWord(name, []string{"pred", "prediction"})
}

// hasWord reports whether a name contains one of the words, or its plural.
func hasWord(name string, words []string) bool {
	for word := range strings.FieldsFuncSeq(name, func(r rune) bool { return !unicode.IsLetter(r) }) {
		for _, plural := range []string{"", "s", "es"} {
			if slices.Contains(words, strings.TrimSuffix(word, plural)) {
				return true
			}
		}
	}
	return false
}
