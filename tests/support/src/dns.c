// Answers the lookups of all names that end in ".test", as a library for LD_PRELOAD.
//
// The file in TEST_DNS has a delay in milliseconds, and addresses with commas or the word "none". Each
// lookup first creates the file in TEST_DNS_ASKED.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

typedef int lookup(const char *, const char *, const struct addrinfo *, struct addrinfo **);

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                struct addrinfo **found) {
  lookup *real = (lookup *)dlsym(RTLD_NEXT, "getaddrinfo");
  const char *domain = name ? strrchr(name, '.') : NULL;
  if (!domain || strcmp(domain, ".test") != 0) return real(name, service, hints, found);

  FILE *asked = fopen(getenv("TEST_DNS_ASKED"), "w");
  if (asked) fclose(asked);
  FILE *file = fopen(getenv("TEST_DNS"), "r");
  if (!file) return EAI_AGAIN;
  long milliseconds;
  char address[64];
  int fields = fscanf(file, "%ld %63s", &milliseconds, address);
  fclose(file);
  if (fields != 2) return EAI_AGAIN;

  struct timespec left = {milliseconds / 1000, milliseconds % 1000 * 1000000};
  while (nanosleep(&left, &left) != 0) {}
  if (strcmp(address, "none") == 0) return EAI_AGAIN;
  for (char *rest = address; rest;) {
    int error = real(strsep(&rest, ","), service, hints, found);
    if (error) return error;
    while (*found) found = &(*found)->ai_next;
  }
  return 0;
}
