package proc

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/cilium/ebpf/asm"
)

func TestTheDeviceFilterIsWhatAnAssemblerWrites(t *testing.T) {
	all := []DeviceNode{{195, 0}, {1, 5}, {511, 1 << 19}}
	for n := 1; n <= len(all); n++ {
		var want bytes.Buffer
		if err := assembled(all[:n]).Marshal(&want, binary.LittleEndian); err != nil {
			t.Fatal(err)
		}
		got, err := binary.Append(nil, binary.LittleEndian, refuse(all[:n]))
		if err != nil || !bytes.Equal(got, want.Bytes()) {
			t.Errorf("%d nodes: %v\n got %x\nwant %x", n, err, got, want.Bytes())
		}
	}
}

func assembled(nodes []DeviceNode) asm.Instructions {
	program := asm.Instructions{
		asm.LoadMem(asm.R2, asm.R1, 0, asm.Word),
		asm.And.Imm(asm.R2, 0xffff),
		asm.JNE.Imm(asm.R2, charDevice, "allow"),
		asm.LoadMem(asm.R3, asm.R1, 4, asm.Word),
		asm.LSh.Imm(asm.R3, 32),
		asm.LoadMem(asm.R4, asm.R1, 8, asm.Word),
		asm.Or.Reg(asm.R3, asm.R4),
	}
	for _, n := range nodes {
		program = append(program, asm.LoadImm(asm.R5, int64(n.Major)<<32|int64(n.Minor), asm.DWord), asm.JEq.Reg(asm.R3, asm.R5, "refuse"))
	}
	return append(program,
		asm.Mov.Imm(asm.R0, 1).WithSymbol("allow"),
		asm.Return(),
		asm.Mov.Imm(asm.R0, 0).WithSymbol("refuse"),
		asm.Return(),
	)
}
