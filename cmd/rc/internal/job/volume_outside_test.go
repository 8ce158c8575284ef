package job

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/model"
	"rcd/wire"
)

func TestTheAdviceForASiblingDataSetCoversAllOfIt(t *testing.T) {
	parent := t.TempDir()
	root, images := filepath.Join(parent, "project"), filepath.Join(parent, "datasets/coco/images")
	for _, dir := range []string{root, images} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(root)
	for _, missing := range []string{images, "../datasets/coco/images"} {
		j := &wire.Job{Mirror: &model.Mirror{Path: root}}
		if hint := (Cluster{}).outsideHint(t.Context(), j, root, missing); !strings.HasSuffix(hint, "rc volume add ../datasets") {
			t.Errorf("got %q; want a volume at ../datasets", hint)
		}
		j.Volumes = model.Volumes{{Path: "../datasets"}}
		if hint := (Cluster{}).outsideHint(t.Context(), j, root, missing); hint != "" {
			t.Errorf("got %q; want no advice once the volume exists", hint)
		}
	}
}
