package config

import "testing"

func TestContainerOptionsAreOptions(t *testing.T) {
	for list, valid := range map[string]bool{
		"[--cap-add=SYS_NICE, --read-only]": true,
		"[--cap-add, SYS_NICE]":             false,
		"['--cap-add SYS_NICE']":            false,
		"['--']":                            false,
		"[--rm]":                            false,
	} {
		c, err := load(t, "controllers: [a:1]\ndevices: auto\ncontainer_options: "+list)
		if (err == nil) != valid || (valid && len(WithLive(Config{}, c).ContainerOptions) != 2) {
			t.Errorf("%s: %q, %v", list, c.ContainerOptions, err)
		}
	}
}
