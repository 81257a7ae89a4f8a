"""What schemathesis has to know about this API, besides its description."""
import os
import random

import schemathesis

# Content that the Kubo of the test has. A pin of any other CID would be fetched for ever.
cid = os.environ["FLOTILLA_TEST_CID"]
choose = random.Random(7)


@schemathesis.hook
def before_call(context, case, kwargs):
    # A list of events that goes on has no end.
    if isinstance(case.query, dict):
        case.query.pop("follow", None)
    # Generated texts are nearly never a CID, and would only be refused.
    if isinstance(case.path_parameters, dict) and "cid" in case.path_parameters and choose.random() < 0.7:
        case.path_parameters["cid"] = cid
    # This call waits for the content.
    if case.path == "/names/set" and isinstance(case.query, dict):
        case.query["target"] = cid
