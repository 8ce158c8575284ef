// Package credfile stores the credentials of a controller or an agent in its data directory. Each of
// them defines its own fields.
package credfile

import (
	"encoding/json"
	"os"
	"path/filepath"

	"rcd/internal/disk/durable"
)

// Name is the file's name in a data directory.
const Name = "credentials.json"

// Write replaces the credentials in a data directory, which it creates if necessary. Only the owner
// can read the file. When Write returns nil, the data is on disk.
func Write(dataDir string, credentials any) error {
	if err := os.MkdirAll(dataDir, 0o700); err != nil {
		return err
	}
	return durable.WriteJSON(filepath.Join(dataDir, Name), credentials, 0o600)
}

// Read decodes the credentials in a data directory. If it cannot read the file, the error is a
// *fs.PathError, which matches fs.ErrNotExist for a missing file. Any other error means that the
// file is damaged.
func Read(dataDir string, credentials any) error {
	data, err := os.ReadFile(filepath.Join(dataDir, Name))
	if err != nil {
		return err
	}
	return json.Unmarshal(data, credentials)
}
