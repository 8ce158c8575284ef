module rcd

go 1.27
