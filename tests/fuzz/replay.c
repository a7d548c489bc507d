/* SPDX-License-Identifier: Apache-2.0 */
/* The main function of a fuzz target in a build without libFuzzer: runs it once on each file that the arguments name. */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int main(int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        struct stat status;
        FILE *file = fopen(argv[i], "rb");
        if (file == NULL || fstat(fileno(file), &status) != 0) {
            perror(argv[i]);
            return EXIT_FAILURE;
        }
        /* Of the exact size, so that AddressSanitizer sees a read past the end. */
        uint8_t *data = malloc((size_t)status.st_size);
        const size_t size = data == NULL ? 0 : fread(data, 1, (size_t)status.st_size, file);
        (void)fclose(file);
        (void)fprintf(stderr, "%s\n", argv[i]);
        (void)LLVMFuzzerTestOneInput(data, size);
        free(data);
    }
    return EXIT_SUCCESS;
}
