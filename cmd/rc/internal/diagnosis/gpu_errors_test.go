package diagnosis

import (
	"slices"
	"strings"
	"testing"

	"rcd/wire"
)

func TestErrorsOfACardNameTheCardsThatHelp(t *testing.T) {
	const (
		torch         = "torch.OutOfMemoryError: CUDA out of memory. Tried to allocate 2.90 GiB. GPU 0 has a total capacity of 23.55 GiB\n"
		noKernel      = "RuntimeError: CUDA error: no kernel image is available for execution on the device\n"
		oldWheel      = "The current PyTorch install supports CUDA capabilities sm_50 sm_60 sm_70 sm_75 sm_80 sm_86 sm_90.\n"
		newWheel      = "- 7.5 which supports hardware CC >=7.5,<8.0\n- 12.0 which supports hardware CC >=12.0,<13.0\n"
		tensor        = "OOM when allocating tensor with shape[32,64] and type float on /job:localhost/replica:0/task:0/device:"
		oldDriverText = "The NVIDIA driver on your system is too old"
		larger        = "vram>24G compute_cap>=7.5"
	)
	for _, c := range []struct{ name, capability, output, want string }{
		{"PyTorch", "8.9", torch, larger},
		{"a card that is old itself", "7.0", torch, "vram>24G"},
		{"one large allocation", "8.9", strings.Replace(torch, "2.90", "171.96", 1), "vram>171G compute_cap>=7.5"},
		{"torchrun", "8.9", "[rank1]: " + torch + "torch.distributed.elastic.multiprocessing.errors.ChildFailedError:\n", larger},
		{"the runtime", "8.9", "RuntimeError: CUDA error: out of memory\n", larger},
		{"cudaMalloc", "8.9", "cudaMalloc failed: out of memory\n", larger},
		{"JAX", "8.9", "XlaRuntimeError: RESOURCE_EXHAUSTED: Out of memory while trying to allocate 8.00GiB\n", larger},
		{"JAX for one buffer", "8.9", "RESOURCE_EXHAUSTED: Failed to allocate request for 30.50GiB (32749125632B) on device ordinal 0\n", "vram>30G compute_cap>=7.5"},
		{"TensorFlow", "8.9", tensor + "GPU:0 by allocator GPU_0_bfc\n", larger},
		{"TensorFlow on a CPU", "8.9", tensor + "CPU:0 by allocator cpu\n", ""},
		{"JAX on a CPU", "8.9", "RESOURCE_EXHAUSTED: Out of memory allocating 80000000000 bytes.\n", ""},
		{"the host", "8.9", "/opt/cuda/bin/tool: out of memory\nMemoryError\nDefaultCPUAllocator: can't allocate memory\n", ""},
		{"pinned memory", "8.9", "failed to alloc 1024 bytes on host: CUDA_ERROR_OUT_OF_MEMORY: out of memory\n", ""},
		{"an error that it has survived", "8.9", torch + "KeyError: 'loss'\n", ""},
		{"an old card", "6.1", noKernel, "compute_cap>=7.5"},
		{"a card that some kernels lack", "7.5", noKernel, "compute_cap>7.5"},
		{"a card that may be too new", "12.0", noKernel, ""},
		{"a card that is too old", "7.0", newWheel + noKernel, "compute_cap>=7.5 compute_cap<13.0"},
		{"a range on its own line", "6.1", "capability supported by this version of PyTorch is\n    (7.0) - (12.0)\n" + noKernel, "compute_cap>=7.0 compute_cap<13.0"},
		{"a card that is too new", "12.0", oldWheel + noKernel, "compute_cap<10.0 compute_cap>=5.0"},
		{"a card that PyTorch supports", "8.6", oldWheel + noKernel, ""},
		{"only a warning", "12.0", oldWheel, ""},
		{"vLLM's blocks", "8.9", "ValueError: No available memory for the cache blocks.\nRuntimeError: Engine core initialization failed.\n", larger},
		{"vLLM's context", "8.9", "ValueError: 6.0 GiB KV cache is needed, which is larger than the available KV cache memory\n", larger},
		{"FlashAttention", "7.5", "RuntimeError: FlashAttention only supports Ampere GPUs or newer.\n", "compute_cap>=8.0"},
		{"bfloat16", "7.0", "ValueError: Bfloat16 is only supported on GPUs with compute capability of at least 8.0.\n", "compute_cap>=8.0"},
		{"bfloat16 on a card that has it", "8.9", "ValueError: Your setup doesn't support bf16/gpu.\n", ""},
		{"an old driver", "8.9", "RuntimeError: " + oldDriverText + " (found version 12080).\n", "cuda>=13"},
		{"an old driver behind Trainer", "8.9", oldDriverText + "\nValueError: Your setup doesn't support bf16/gpu.\n", "cuda>=13"},
		{"an old driver that hides the GPU", "8.9", "UserWarning: " + oldDriverText + "\nRuntimeError: No CUDA GPUs are available\n", "cuda>=13"},
		{"an old driver that it has survived", "8.9", "UserWarning: " + oldDriverText + "\nRuntimeError: shapes differ\n", ""},
		{"TensorFlow's long message", "8.9", "ResourceExhaustedError: Graph execution error:\n\nDetected at node conv\n" + tensor + "GPU:0 by allocator GPU_0_bfc\n\t [[{{node conv}}]]\nHint: If you want to see a list\n [Op:train]\n", larger},
		{"llama.cpp", "8.9", "cudaMalloc failed: out of memory\nalloc: failed to allocate CUDA0 buffer\nmain: error: unable to load model\n", larger},
		{"an unknown capability", "", noKernel, ""},
	} {
		f := failed("train", c.output)
		f.Job.Cards = []wire.Card{{Count: 1, MemoryGiB: 24, ComputeCap: c.capability, CUDA: "12.8"}}
		found, _ := machine{}.diagnose(f).gpu.cure(f.Job.Cards)
		if got := strings.Join(slices.Concat(found.terms, found.guards), " "); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}
