// SPDX-License-Identifier: Apache-2.0
package posthouse; // the driver looks for a name without a package in its own packages

import com.datastax.oss.driver.api.core.config.DriverExecutionProfile;
import com.datastax.oss.driver.api.core.context.DriverContext;
import com.datastax.oss.driver.api.core.metadata.Node;
import com.datastax.oss.driver.api.core.servererrors.CASWriteUnknownException;
import com.datastax.oss.driver.api.core.servererrors.QueryConsistencyException;
import com.datastax.oss.driver.api.core.servererrors.ReadTimeoutException;
import com.datastax.oss.driver.api.core.servererrors.WriteTimeoutException;
import com.datastax.oss.driver.api.core.session.Request;
import com.datastax.oss.driver.api.core.tracker.RequestTracker;

/** Prints a line for each SERIAL read and conditional write that times out, even if James retries it. bench/cluster counts the lines. */
public final class SerialTimeouts implements RequestTracker {
    public SerialTimeouts(DriverContext context) {
    }

    @Override
    public void onNodeError(Request request, Throwable error, long nanoseconds, DriverExecutionProfile profile, Node node, String prefix) {
        boolean isTimeout = error instanceof ReadTimeoutException || error instanceof WriteTimeoutException;
        if (error instanceof CASWriteUnknownException || (isTimeout && ((QueryConsistencyException) error).getConsistencyLevel().isSerial())) {
            System.out.println("SERIAL timeout");
        }
    }

    @Override
    public void close() {
    }
}
