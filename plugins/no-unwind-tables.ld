/* SPDX-License-Identifier: Apache-2.0
 * Added to the linker's own script. A release aborts when it panics: nothing reads the tables to
 * unwind by, which the standard library and C objects bring along for every function.
 */
SECTIONS
{
  /DISCARD/ : {
    /* What begins and ends the tables is named by its own code. */
    *(EXCLUDE_FILE(*crtbegin*.o *crtend*.o) .eh_frame)
    *(.eh_frame_hdr)
    *(.gcc_except_table .gcc_except_table.*)
  }
}
INSERT AFTER .text;
