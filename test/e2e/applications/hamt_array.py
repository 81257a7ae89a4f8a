"""Writes a zarr array row by row, pins its root, and reads it back. The test puts the manual's line in place of SETTINGS."""
import asyncio

import numpy
import zarr.api.asynchronous as zarr
from py_hamt import HAMT, KuboCAS, ZarrHAMTStore

# SETTINGS


async def main():
    rows = numpy.random.default_rng().integers(0, 256, (16, 200_000), dtype="uint8")
    written = await HAMT.build(cas=cas, values_are_bytes=True)
    array = await zarr.create(rows.shape, chunks=(1, rows.shape[1]), dtype=rows.dtype, store=ZarrHAMTStore(written))
    for number, row in enumerate(rows):
        await array.setitem(number, row)
    await written.make_read_only()
    await cas.pin_cid(written.root_node_id, target_rpc=cas.rpc_url.split("/api/")[0])

    read = await HAMT.build(cas=cas, root_node_id=written.root_node_id, values_are_bytes=True, read_only=True)
    array = await zarr.open_array(store=ZarrHAMTStore(read, read_only=True), mode="r")
    print("equal" if numpy.array_equal(await array.getitem(...), rows) else "different")
    await cas.aclose()


asyncio.run(main())
