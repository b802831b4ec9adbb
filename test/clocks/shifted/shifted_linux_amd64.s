#include "textflag.h"

GLOBL offsets<>(SB), NOPTR, $8
GLOBL original<>(SB), NOPTR, $8 // the kernel's clock_gettime

// func redirect(offsets *byte)
TEXT ·redirect(SB),NOSPLIT,$0-8
	MOVQ	offsets+0(FP), AX
	MOVQ	AX, offsets<>(SB)
	MOVQ	runtime·vdsoClockgettimeSym(SB), AX
	MOVQ	AX, original<>(SB)
	LEAQ	clockGettime<>(SB), AX
	MOVQ	AX, runtime·vdsoClockgettimeSym(SB)
	RET

// The runtime calls this as a C function. DI is 0 for the wall clock and 1 for the monotonic one, and SI points to the result.
TEXT clockGettime<>(SB),NOSPLIT|NOFRAME,$0-0
	PUSHQ	DI
	PUSHQ	SI
	PUSHQ	SI // to keep the stack aligned
	MOVQ	original<>(SB), AX
	CALL	AX
	POPQ	SI
	POPQ	SI
	POPQ	DI
	MOVQ	offsets<>(SB), CX
	MOVQ	(CX)(DI*8), CX
	ADDQ	CX, (SI)
	RET
