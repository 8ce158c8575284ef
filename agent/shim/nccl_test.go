package shim

import (
	"testing"

	"rcd/agent/container"
)

func TestNCCLAvoidsNUMACallsUnlessTheJobOrItsImageChooses(t *testing.T) {
	const name = "NCCL_CUMEM_HOST_ENABLE"
	plain, own, ofImage := map[string]string{}, map[string]string{name: "1"}, map[string]string{}
	avoidNUMACalls(plain, container.Image{})
	avoidNUMACalls(own, container.Image{})
	avoidNUMACalls(ofImage, container.Image{Env: []string{name + "=1"}})
	if plain[name] != "0" || own[name] != "1" || len(ofImage) > 0 {
		t.Errorf("by default %v, with the job's value %v, with the image's %v", plain, own, ofImage)
	}
}
