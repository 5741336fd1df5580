package windows

import (
	"debug/pe"
	"encoding/binary"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

var wineRun = flag.String("wine-run", "", "run only the matching tests under Wine")

func TestUnderWine(t *testing.T) {
	harness.Need(t, "wine", "wineserver")
	python := filepath.Join(harness.PinnedRuntime(t, "windows-python").Dir(t), "python.exe")
	bin, prefix := t.TempDir(), t.TempDir()
	target := []string{"GOOS=windows", "GOARCH=amd64", "CGO_ENABLED=0"}
	for _, p := range []harness.Program{harness.Holdfastd, harness.Holdfast} {
		mustRun(t, target, "go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", filepath.Join(bin, p.Name+".exe"), p.Package)
	}
	mustRun(t, target, "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-o", bin+"/tests.exe")

	env := []string{
		"WINEPREFIX=" + prefix, "WINEDEBUG=-all", "DISPLAY=",
		"WINEDLLOVERRIDES=mscoree,mshtml,winemenubuilder.exe=", // download nothing, and leave the desktop alone
		harness.BinDirEnv + "=Z:" + bin, "TEST_PYTHON=Z:" + python,
	}
	defer mustRun(t, env, "sh", "-c", "wineserver -k; wineserver -w") // only that of this prefix
	mustRun(t, env, "wine", "wineboot", "-i")
	dll := prefix + "/drive_c/windows/system32/bcryptprimitives.dll"
	if _, err := os.Stat(dll); err != nil {
		if err := os.WriteFile(dll, randomDLL(t), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	out := mustRun(t, env, "wine", bin+"/tests.exe", "-test.v", "-test.parallel=3", "-test.timeout=5m", "-test.run="+*wineRun)
	t.Log(out)
	if !strings.Contains(out, "--- PASS") || strings.Contains(out, "--- SKIP") {
		t.Error("not all tests ran")
	}
}

// mustRun returns a command's output. It uses a file, because Wine's background processes would keep a pipe open.
func mustRun(t *testing.T, env []string, command ...string) string {
	t.Helper()
	file, err := os.CreateTemp(t.TempDir(), "output")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = file, file
	err = cmd.Run()
	out, _ := os.ReadFile(file.Name())
	if err != nil {
		t.Fatalf("%v: %v\n%s", command, err, out)
	}
	return string(out)
}

// randomDLL returns a library with ProcessPrng, which Go needs and Wine 8 lacks. It has no code, only
// an export table that forwards to RtlGenRandom.
func randomDLL(t *testing.T) []byte {
	const block, page = 0x200, 0x1000
	encode := func(values ...any) (b []byte) {
		for _, v := range values {
			var err error
			if b, err = binary.Append(b, binary.LittleEndian, v); err != nil {
				t.Fatal(err)
			}
		}
		return append(b, make([]byte, block-len(b))...)
	}
	const library, function, forward = "bcryptprimitives.dll\x00", "ProcessPrng\x00", "advapi32.SystemFunction036\x00"
	const tables, names = page + 40, page + 52
	exports := encode(
		[]uint32{0, 0, 0, names, 1, 1, 1, tables, tables + 4, tables + 8},                // IMAGE_EXPORT_DIRECTORY
		[]uint32{names + uint32(len(library+function)), names + uint32(len(library)), 0}, // address, name and ordinal
		[]byte(library+function+forward),
	)
	headers := encode(
		[64]byte{'M', 'Z', 60: 64}, []byte("PE\x00\x00"),
		pe.FileHeader{
			Machine: pe.IMAGE_FILE_MACHINE_AMD64, NumberOfSections: 1, SizeOfOptionalHeader: 240,
			Characteristics: pe.IMAGE_FILE_DLL | pe.IMAGE_FILE_EXECUTABLE_IMAGE | pe.IMAGE_FILE_LARGE_ADDRESS_AWARE,
		},
		pe.OptionalHeader64{
			Magic: 0x20b, ImageBase: 0x7e000000, SectionAlignment: page, FileAlignment: block, SizeOfImage: 2 * page, SizeOfHeaders: block,
			Subsystem: pe.IMAGE_SUBSYSTEM_WINDOWS_CUI, DllCharacteristics: pe.IMAGE_DLLCHARACTERISTICS_NX_COMPAT,
			NumberOfRvaAndSizes: 16, DataDirectory: [16]pe.DataDirectory{{VirtualAddress: page, Size: block}},
		},
		pe.SectionHeader32{
			VirtualSize: block, VirtualAddress: page, SizeOfRawData: block, PointerToRawData: block,
			Characteristics: pe.IMAGE_SCN_CNT_INITIALIZED_DATA | pe.IMAGE_SCN_MEM_READ,
		},
	)
	return append(headers, exports...)
}
