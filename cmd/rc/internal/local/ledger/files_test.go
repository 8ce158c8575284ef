package ledger

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestOldRecordsInTheCacheExpireOnceADay(t *testing.T) {
	l := ledgerFiles{cache: t.TempDir()}
	old := filepath.Join(l.cache, "old")
	expires := func() bool {
		must(t, os.WriteFile(old, nil, 0o600))
		must(t, os.Chtimes(old, time.Time{}, time.Now().Add(-cacheRetention-time.Hour)))
		l.expireCache()
		_, err := os.Stat(old)
		return err != nil
	}
	first, second := expires(), expires()
	must(t, os.Chtimes(filepath.Join(l.cache, expiredMark), time.Time{}, time.Now().Add(-25*time.Hour)))
	if nextDay, afterThat := expires(), expires(); !first || second || !nextDay || afterThat {
		t.Errorf("expired: %t, %t, and on the next day %t, %t; want only the first time on each day", first, second, nextDay, afterThat)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
