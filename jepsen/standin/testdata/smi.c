// A mock of nvidia-smi, which is compiled together with nvml.c. It answers only the two queries of
// jepsen/hardware.

int main(int argc, char **argv) {
	const char *gpus = "--query-gpu=index,uuid,name,driver_version,memory.total,memory.used,utilization.gpu,compute_mode,mig.mode.current";
	const char *processes = "--query-compute-apps=gpu_uuid,pid,used_memory";
	truthful = 1;
	if (argc != 3 || (strcmp(argv[1], gpus) != 0 && strcmp(argv[1], processes) != 0) || nvmlInit_v2() != NVML_SUCCESS)
		return 2;
	for (int gpu = 0; gpu < count(); gpu++) {
		nvmlDevice_t d = handle(gpu, WHOLE);
		char uuid[NVML_DEVICE_UUID_V2_BUFFER_SIZE], name[NVML_DEVICE_NAME_V2_BUFFER_SIZE];
		nvmlUtilization_t rates = {0};
		nvmlProcessInfo_t list[MAX_CONTEXTS];
		unsigned n = MAX_CONTEXTS;
		nvmlDeviceGetUUID(d, uuid, sizeof uuid);
		nvmlDeviceGetName(d, name, sizeof name);
		nvmlDeviceGetUtilizationRates(d, &rates);
		nvmlDeviceGetComputeRunningProcesses_v3(d, &n, list);
		if (strcmp(argv[1], gpus) == 0)
			printf("%d, %s, %s, %s, %llu, %llu, %u, %s, %s\n", gpu, uuid, name, library_version, memory_of(d).total >> 20,
			       memory_of(d).used >> 20, rates.gpu, number(gpu, "compute_mode", 0) ? "Exclusive_Process" : "Default",
			       number(gpu, "mig", -1) >= 0 ? "Enabled" : "Disabled");
		else
			for (unsigned i = 0; i < n; i++)
				printf("%s, %u, %llu\n", uuid, list[i].pid, list[i].usedGpuMemory >> 20);
	}
	return 0;
}
