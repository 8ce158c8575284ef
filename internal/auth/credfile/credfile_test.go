package credfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

type credentials struct {
	Secret string `json:"secret"`
}

func TestCredentialsAreStoredAsPrivateIndentedJSON(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new", "data")
	file, want := filepath.Join(dir, "credentials.json"), credentials{Secret: "s"}
	if err := Write(dir, want); err != nil {
		t.Fatal(err)
	}
	const text = "{\n  \"secret\": \"s\"\n}\n"
	if got, err := os.ReadFile(file); err != nil || string(got) != text {
		t.Errorf("the file contains %q, %v; want %q", got, err, text)
	}
	for path, mode := range map[string]fs.FileMode{dir: 0o700, file: 0o600} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != mode {
			t.Errorf("%s: %v, %v; want mode %v", path, info, err, mode)
		}
	}
	var got credentials
	if err := Read(dir, &got); err != nil || got != want {
		t.Errorf("read %v, %v; want %v", got, err, want)
	}
}

func TestReadTellsMissingUnreadableAndDamagedFilesApart(t *testing.T) {
	unreadable, damaged := t.TempDir(), t.TempDir()
	err := errors.Join(os.Mkdir(filepath.Join(unreadable, Name), 0o700), os.WriteFile(filepath.Join(damaged, Name), []byte("{"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, dir              string
		isMissing, isPathError bool
	}{
		{"missing", t.TempDir(), true, true},
		{"unreadable", unreadable, false, true},
		{"damaged", damaged, false, false},
	} {
		err := Read(c.dir, new(credentials))
		_, isPathError := errors.AsType[*fs.PathError](err)
		if err == nil || errors.Is(err, fs.ErrNotExist) != c.isMissing || isPathError != c.isPathError {
			t.Errorf("%s: got %#v; want ErrNotExist: %v, PathError: %v", c.name, err, c.isMissing, c.isPathError)
		}
	}
}
