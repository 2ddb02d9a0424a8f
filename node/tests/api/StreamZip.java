import java.util.zip.ZipEntry;
import java.util.zip.ZipInputStream;

/** Prints the name and size of each entry on standard input. The stream verifies the checksums. */
class StreamZip {
    public static void main(String[] arguments) throws Exception {
        ZipInputStream archive = new ZipInputStream(System.in);
        for (ZipEntry entry; (entry = archive.getNextEntry()) != null; ) {
            archive.closeEntry();
            System.out.println(entry.getName() + " " + entry.getSize());
        }
    }
}
