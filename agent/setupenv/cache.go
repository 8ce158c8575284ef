package setupenv

import (
	"fmt"
	"os"
	"path/filepath"
)

// The caches of pip and uv have downloads beside compiled packages, and do not distinguish GPUs or compiler
// flags. So each variant has its own caches, in which the parts with downloads are links to common ones.
//
//	cache/KIND-1/common/uv/archive-v0
//	cache/KIND-1/VARIANT-1/uv/archive-v0 -> ../../common/uv/archive-v0
//	cache/KIND-1/VARIANT-1/uv/sdists-v9

// downloadParts match those parts. The tools change the numbers in their names.
var downloadParts = []string{"pip/http*", "uv/archive-v*", "uv/wheels-v*", "uv/simple-v*"}

// cache has the two directories of one build.
type cache struct{ common, own string }

// openCache returns the cache for the job's variant. If fresh, that has no compiled packages. Jobs with a
// shared environment can write to linked files, so their builds have other downloads.
func (j *job) openCache(fresh bool) cache {
	kind := "shared"
	if j.Project != "" {
		kind = "cloned"
	}
	top := newest(filepath.Join(j.Store, cacheDir, kind), j.damage != nil)
	c := cache{common: filepath.Join(top, "common"), own: newest(filepath.Join(top, j.want.variant()), fresh)}
	c.share()
	return c
}

// newest returns the last directory with a prefix, or the name of the next. Other builds may still use older ones.
func newest(prefix string, next bool) string {
	earlier, _ := filepath.Glob(prefix + "-*") // the pattern is valid
	number := len(earlier)
	if next || number == 0 {
		number++
	}
	return fmt.Sprint(prefix, "-", number)
}

// share makes the downloads of the variant the common ones if there are none, and links those that it lacks. A
// failure only costs another download.
func (c cache) share() {
	for _, pattern := range downloadParts {
		_ = os.MkdirAll(filepath.Join(c.common, filepath.Dir(pattern)), 0o700)
		_ = os.MkdirAll(filepath.Join(c.own, filepath.Dir(pattern)), 0o700)
		own, _ := filepath.Glob(filepath.Join(c.own, pattern))
		for _, part := range own {
			_ = os.Rename(part, c.common+part[len(c.own):]) // it replaces no directory
		}
		common, _ := filepath.Glob(filepath.Join(c.common, pattern))
		for _, part := range common {
			_ = os.Symlink(part, c.own+part[len(c.common):])
		}
	}
}

// variables returns those that make the tools use the cache.
func (c cache) variables() []string {
	return []string{
		"PIP_CACHE_DIR=" + c.own + "/pip", "UV_CACHE_DIR=" + c.own + "/uv", "POETRY_CACHE_DIR=" + c.own + "/poetry",
		"PIXI_CACHE_DIR=" + c.own + "/pixi", "CONDA_PKGS_DIRS=" + c.common + "/conda",
	}
}
