// SPDX-License-Identifier: Apache-2.0
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import org.apache.cassandra.db.ClusteringPrefix;
import org.apache.cassandra.db.DeletionTime;
import org.apache.cassandra.db.marshal.AbstractType;
import org.apache.cassandra.db.marshal.CollectionType;
import org.apache.cassandra.db.marshal.CompositeType;
import org.apache.cassandra.db.rows.Cell;
import org.apache.cassandra.db.rows.RangeTombstoneMarker;
import org.apache.cassandra.db.rows.Row;
import org.apache.cassandra.db.rows.Unfiltered;
import org.apache.cassandra.db.rows.UnfilteredRowIterator;
import org.apache.cassandra.io.sstable.Descriptor;
import org.apache.cassandra.io.sstable.ISSTableScanner;
import org.apache.cassandra.io.sstable.format.SSTableReader;
import org.apache.cassandra.io.util.File;
import org.apache.cassandra.schema.ColumnMetadata;
import org.apache.cassandra.schema.TableMetadata;
import org.apache.cassandra.schema.TableMetadataRef;
import org.apache.cassandra.tools.Util;
import org.apache.cassandra.transport.ProtocolVersion;

/**
 * Prints what CQL cannot read of the SSTables that the arguments name: their tombstones and row markers.
 * Each is a line of JSON with "table", "time", "key" (the values of the key columns, or of the first ones) and "kind":
 *
 * <pre>
 * row       a deleted partition or row
 * cell      a deleted "column", or one "element" of it
 * range     the rows between "from" and "to", which are [clustering values, is inclusive] in the table's order
 * marker    a live row
 * </pre>
 */
public final class Tombstones {
    private final String table;
    private final TableMetadata metadata;

    private Tombstones(Descriptor descriptor) throws Exception {
        table = descriptor.cfname;
        metadata = Util.metadataFromSSTable(descriptor);
    }

    public static void main(String[] paths) throws Exception {
        Util.initDatabaseDescriptor();
        for (String path : paths) {
            Descriptor descriptor = Descriptor.fromFileWithComponent(new File(path), false).left;
            Tombstones printer = new Tombstones(descriptor);
            SSTableReader reader = SSTableReader.openNoValidation(null, descriptor, TableMetadataRef.forOfflineTools(printer.metadata));
            try (ISSTableScanner scanner = reader.getScanner()) {
                scanner.forEachRemaining(printer::printPartition);
            }
        }
        System.exit(0);
    }

    private static String json(AbstractType<?> type, ByteBuffer value) {
        return type.unwrap().toJSONString(value.duplicate(), ProtocolVersion.CURRENT);
    }

    private List<String> partitionKey(ByteBuffer key) {
        if (!(metadata.partitionKeyType instanceof CompositeType composite)) {
            return List.of(json(metadata.partitionKeyType, key));
        }
        List<String> values = new ArrayList<>();
        for (ByteBuffer part : composite.split(key)) {
            values.add(json(composite.types.get(values.size()), part));
        }
        return values;
    }

    private List<String> append(List<String> before, ClusteringPrefix<?> clustering) {
        List<String> values = new ArrayList<>(before);
        for (int i = 0; i < clustering.size(); i++) {
            values.add(json(metadata.comparator.subtype(i), clustering.bufferAt(i)));
        }
        return values;
    }

    private void print(String kind, List<String> key, long time, String more) {
        System.out.printf("{\"table\": \"%s\", \"kind\": \"%s\", \"key\": %s, \"time\": %d%s}%n", table, kind, key, time, more);
    }

    private void printIfDeleted(String kind, List<String> key, DeletionTime deletion, String more) {
        if (!deletion.isLive()) {
            print(kind, key, deletion.markedForDeleteAt(), more);
        }
    }

    private void printPartition(UnfilteredRowIterator partition) {
        List<String> key = partitionKey(partition.partitionKey().getKey());
        printIfDeleted("row", key, partition.partitionLevelDeletion(), "");
        printRow(key, partition.staticRow());
        String from = null;
        while (partition.hasNext()) {
            Unfiltered next = partition.next();
            if (!(next instanceof RangeTombstoneMarker marker)) {
                printRow(append(key, next.clustering()), (Row) next);
                continue;
            }
            if (marker.isClose(false)) {
                String to = List.of(append(List.of(), marker.closeBound(false)), marker.closeIsInclusive(false)).toString();
                printIfDeleted("range", key, marker.closeDeletionTime(false), ", \"from\": " + from + ", \"to\": " + to);
            }
            if (marker.isOpen(false)) {
                from = List.of(append(List.of(), marker.openBound(false)), marker.openIsInclusive(false)).toString();
            }
        }
    }

    private void printRow(List<String> key, Row row) {
        printIfDeleted("row", key, row.deletion().time(), "");
        if (!row.primaryKeyLivenessInfo().isEmpty()) {
            print("marker", key, row.primaryKeyLivenessInfo().timestamp(), "");
        }
        for (ColumnMetadata column : row.columns()) {
            String name = ", \"column\": \"" + column.name + "\"";
            if (!column.isComplex()) {
                if (row.getCell(column).isTombstone()) {
                    print("cell", key, row.getCell(column).timestamp(), name);
                }
                continue;
            }
            printIfDeleted("cell", key, row.getComplexColumnData(column).complexDeletion(), name);
            for (Cell<?> cell : row.getComplexColumnData(column)) {
                if (cell.isTombstone()) {
                    String element = json(((CollectionType<?>) column.type).nameComparator(), cell.path().get(0));
                    print("cell", key, cell.timestamp(), name + ", \"element\": " + element);
                }
            }
        }
    }
}
