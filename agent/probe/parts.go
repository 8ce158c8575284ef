package probe

import (
	"errors"
	"fmt"

	"rcd/internal/text/typed"
	"rcd/model"
)

// CheckParts returns an error if a GPU with this vram label is too small for the number of parts.
func CheckParts(vram string, parts int) error {
	bytes, err := typed.Size(vram)
	if err != nil || bytes <= 0 {
		return errors.New("parts requires the size of the GPU's memory; remove parts, or give a simulated device a label such as vram: 80G")
	}
	most := int(model.PartBytes(uint64(bytes), 1) / model.MinPartBytes)
	if parts <= most {
		return nil
	}
	fix := "remove parts"
	if most >= 2 {
		fix = fmt.Sprintf("set parts to %d or less", most)
	}
	return fmt.Errorf("%d parts of %s would each be smaller than %s; %s", parts, model.FormatMemory(bytes), model.FormatMemory(model.MinPartBytes), fix)
}

// DivideLabels turns the labels of a GPU into those of each of its parts. The GPU's free memory says
// nothing about a part.
func DivideLabels(labels map[string]string, parts int) {
	whole := labels["vram"]
	bytes, err := typed.Size(whole)
	delete(labels, "vram")
	delete(labels, "vram_free")
	if err == nil && bytes > 0 {
		labels[model.WholeVRAMLabel] = whole
		labels["vram"] = model.PartVRAM(uint64(bytes), parts)
	}
}
