package checkpoint

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestFindTellsCheckpointsFromScratchFiles(t *testing.T) {
	const large = SmallFile + 1
	root := t.TempDir()
	var want Found
	for _, file := range []struct {
		name string
		size int64
		list *[]string
	}{
		{"config.json", 1, &want.Companions},
		{"data.tar", large, nil},
		{"gcp-account.json", 1, nil},
		{"last.pth.tar", large, &want.Models},
		{"other/config.json", 1, nil},
		{"run/.env", 1, nil},
		{"run/args.yaml", 1, &want.Companions},
		{"run/encoder.onnx_data", large, &want.Models},
		{"run/log.txt", 1, nil},
		{"run/merges.txt", 1, &want.Companions},
		{"run/model010000.pt", 1, &want.Models},
		{"run/special_tokens_map.json", 1, &want.Companions},
		{"run/token", 1, nil},
		{"run/tokenizer.json", large, &want.Companions},
		{"run/train.arrow", large, nil},
		{"scratch.txt", 1, nil},
		{"venv/site-packages/a.pth", 1, nil},
	} {
		path := filepath.Join(root, file.name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600), os.Truncate(path, file.size)); err != nil {
			t.Fatal(err)
		}
		if file.list != nil {
			*file.list = append(*file.list, path)
		}
	}
	if got, err := Find(root); err != nil || !slices.Equal(got.Models, want.Models) || !slices.Equal(got.Companions, want.Companions) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
