/* The events of a YAML text, many at a time, since a call from Python costs more than an event. Each event is ten
   numbers and its value: type, style, flags, start (index, line, column), end (the same), the value's length. The last
   one has the type ERROR when the parser stopped: then `style` says whether it was the reader's fault, and the value
   holds problem and context. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include "yaml.h"

enum { ANCHOR = 1, TAG = 2, DIRECTIVE = 4, ERROR = 99 };
typedef struct { uint8_t *data; size_t used, size; int failed; } out_t;

static void put(out_t *out, const void *data, size_t size) {
  if (out->failed) return;
  if (out->used + size > out->size) {
    size_t wanted = (out->used + size) * 2;
    uint8_t *more = realloc(out->data, wanted);
    if (!more) { out->failed = 1; return; }
    out->data = more; out->size = wanted;
  }
  memcpy(out->data + out->used, data, size);
  out->used += size;
}
static void event(out_t *out, uint32_t type, uint32_t style, uint32_t flags, yaml_mark_t a, yaml_mark_t b, const void *value, uint32_t size) {
  uint32_t head[10] = {type, style, flags, a.index, a.line, a.column, b.index, b.line, b.column, size};
  put(out, head, sizeof head);
  if (size) put(out, value, size);
}
static void fault(out_t *out, const yaml_parser_t *p) {
  const char *problem = p->problem ? p->problem : "", *context = p->context ? p->context : "";
  char text[512];
  size_t first = strnlen(problem, 250), second = strnlen(context, 250);
  memcpy(text, problem, first); text[first] = '\n'; memcpy(text + first + 1, context, second);
  int marked = p->error == YAML_SCANNER_ERROR || p->error == YAML_PARSER_ERROR;
  event(out, ERROR, marked, 0, p->context_mark, p->problem_mark, text, (uint32_t)(first + 1 + second));
}
static void take(out_t *out, const yaml_event_t *e) {
  uint32_t style = 0, flags = 0, size = 0;
  const void *value = NULL;
  switch (e->type) {
    case YAML_SCALAR_EVENT:
      style = e->data.scalar.style; value = e->data.scalar.value; size = (uint32_t)e->data.scalar.length;
      flags = (e->data.scalar.anchor ? ANCHOR : 0) | (e->data.scalar.tag ? TAG : 0); break;
    case YAML_SEQUENCE_START_EVENT:
      flags = (e->data.sequence_start.anchor ? ANCHOR : 0) | (e->data.sequence_start.tag ? TAG : 0); break;
    case YAML_MAPPING_START_EVENT:
      flags = (e->data.mapping_start.anchor ? ANCHOR : 0) | (e->data.mapping_start.tag ? TAG : 0); break;
    case YAML_DOCUMENT_START_EVENT:
      flags = e->data.document_start.version_directive || e->data.document_start.tag_directives.start != e->data.document_start.tag_directives.end ? DIRECTIVE : 0; break;
    default: break;
  }
  event(out, e->type, style, flags, e->start_mark, e->end_mark, value, size);
}

/* Not all at once: the caller must be able to stop early, as brackets nested without end take libyaml minutes. */
enum { AT_A_TIME = 128 };
typedef struct { yaml_parser_t parser; out_t out; int done; } reading_t;

/* Begin to read a text in UTF-8, which must stay where it is until assent_yaml_free; NULL when there is no memory. */
reading_t *assent_yaml_open(const uint8_t *text, size_t size) {
  reading_t *reading = calloc(1, sizeof *reading);
  if (!reading || !yaml_parser_initialize(&reading->parser)) { free(reading); return NULL; }
  yaml_parser_set_input_string(&reading->parser, text, size);
  return reading;
}
/* The next events, none after the last; good until the next call. NULL when there is no memory. */
uint8_t *assent_yaml_events(reading_t *reading, size_t *used) {
  out_t *out = &reading->out;
  yaml_event_t one;
  out->used = 0;
  for (int count = 0; count < AT_A_TIME && !reading->done; count++) {
    if (!yaml_parser_parse(&reading->parser, &one)) { fault(out, &reading->parser); reading->done = 1; break; }
    take(out, &one);
    reading->done = one.type == YAML_STREAM_END_EVENT;
    yaml_event_delete(&one);
  }
  *used = out->used;
  return out->failed ? NULL : out->data;
}
void assent_yaml_free(reading_t *reading) {
  if (!reading) return;
  yaml_parser_delete(&reading->parser);
  free(reading->out.data);
  free(reading);
}
