// With LD_PRELOAD, this makes every lookup of a host name add a line to a file and then hang.

#include <stdio.h>
#include <unistd.h>

int getaddrinfo(const char *host, const char *service, const void *hints, void *result) {
    FILE *lookups = fopen("lookups", "a");
    fprintf(lookups, "%s\n", host);
    fclose(lookups);
    for (;;) pause();
}
