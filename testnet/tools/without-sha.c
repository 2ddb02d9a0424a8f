// Preloaded by `without-sha`. It replaces the CPUID instructions of a Rust program, in memory, with
// traps that answer without the SHA bit.
//
// `ARCH_SET_CPUID` would need no patching, but makes every context switch in a virtual machine
// several microseconds slower, which distorts the benchmarks.
#define _GNU_SOURCE
#include <cpuid.h>
#include <errno.h>
#include <link.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define PAGE_BYTES 4096
#define SEARCH_BYTES (1 << 20)
#define CPUID "\x0f\xa2"
#define UD2 "\x0f\x0b"
#define SITES_MAX 1024

static const char *const PROGRAMS[] = {"shoal", "shoald", "testnet", "garage"};

static uint8_t *sites[SITES_MAX];
static size_t site_count;

static void fail(const char *reason) {
    fprintf(stderr, "without-sha: cannot hide SHA from %s: %s\n", program_invocation_name, reason);
    _exit(1);
}

static void *page_of(const uint8_t *address) { return (void *)((uintptr_t)address & -PAGE_BYTES); }

// Rust's `__cpuid_count` is `mov REGISTER, rbx; cpuid; xchg REGISTER, rbx`.
static int is_site(const uint8_t *at) {
    int saves = (at[-3] & 0xfe) == 0x48 && at[-2] == 0x89 && (at[-1] & 0xf8) == 0xd8;
    return saves && (at[2] & 0xfa) == 0x48 && at[3] == 0x87;
}

static void search(uint8_t *start, uint8_t *end) {
    for (uint8_t *at = start; (at = memchr(at, CPUID[1], end - at)); at++) {
        if (at[-1] != CPUID[0] || !is_site(at - 1)) continue;
        if (site_count == SITES_MAX) fail("it has too many CPUID instructions");
        sites[site_count++] = at - 1;
    }
    // The pages that the search read must not count towards the program's peak memory.
    madvise(page_of(start), end - (uint8_t *)page_of(start), MADV_DONTNEED);
}

// Searches the code of the first loaded object, which is the program itself.
static int find_sites(struct dl_phdr_info *program, size_t size, void *unused) {
    for (int i = 0; i < program->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &program->dlpi_phdr[i];
        if (segment->p_type != PT_LOAD || !(segment->p_flags & PF_X)) continue;
        uint8_t *code = (uint8_t *)(program->dlpi_addr + segment->p_vaddr);
        // `is_site` reads a few bytes on each side.
        uint8_t *end = code + segment->p_filesz - 4;
        for (uint8_t *at = code + 4; at < end; at += SEARCH_BYTES) {
            search(at, end - at < SEARCH_BYTES ? end : at + SEARCH_BYTES);
        }
    }
    return 1;
}

static void answer(int number, siginfo_t *info, void *context) {
    greg_t *registers = ((ucontext_t *)context)->uc_mcontext.gregs;
    for (size_t i = 0; i < site_count; i++) {
        if (sites[i] != (uint8_t *)registers[REG_RIP]) continue;
        unsigned leaf = registers[REG_RAX], subleaf = registers[REG_RCX], a, b, c, d;
        __cpuid_count(leaf, subleaf, a, b, c, d);
        registers[REG_RAX] = a;
        registers[REG_RBX] = leaf == 7 && subleaf == 0 ? b & ~bit_SHA : b;
        registers[REG_RCX] = c;
        registers[REG_RDX] = d;
        registers[REG_RIP] += 2;
        return;
    }
    signal(number, SIG_DFL);
    raise(number);
}

static void hide_sha(void) {
    dl_iterate_phdr(find_sites, NULL);
    if (site_count == 0) fail("it has no CPUID instruction of the expected form");
    struct sigaction action = {.sa_sigaction = answer, .sa_flags = SA_SIGINFO};
    if (sigaction(SIGILL, &action, NULL) != 0) fail(strerror(errno));
    for (size_t i = 0; i < site_count; i++) {
        void *page = page_of(sites[i] + 1);
        if (mprotect(page, PAGE_BYTES, PROT_READ | PROT_WRITE | PROT_EXEC) != 0) fail(strerror(errno));
        sites[i][1] = UD2[1];
        if (mprotect(page, PAGE_BYTES, PROT_READ | PROT_EXEC) != 0) fail(strerror(errno));
    }
}

__attribute__((constructor)) static void start(void) {
    for (size_t i = 0; i < sizeof PROGRAMS / sizeof *PROGRAMS; i++) {
        if (strcmp(program_invocation_short_name, PROGRAMS[i]) == 0) hide_sha();
    }
}
