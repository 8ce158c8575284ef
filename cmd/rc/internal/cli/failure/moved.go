package failure

// Moved describes a volume after rc volume move.
type Moved struct {
	Path string `json:"path"` // relative to the current directory, or absolute
	Host string `json:"host"` // "" if the volume is on every host
	Dir  string `json:"dir"`
	// Sent is the number of bytes that this command has transferred.
	Sent int64 `json:"sent_bytes"`
	// Retired are the old copies, as arguments for rc volume remove.
	Retired []string `json:"retired,omitempty"`
}

// Location returns the host and the directory for a message.
func (m Moved) Location() string {
	if m.Host == "" {
		return m.Dir + " on every host"
	}
	return m.Host + ":" + m.Dir
}
