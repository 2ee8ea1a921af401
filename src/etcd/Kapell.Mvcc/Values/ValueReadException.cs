namespace Kapell.Mvcc.Values;

/// <summary>A request cannot get its values from their files. The store is unchanged, and serves other requests.</summary>
internal class ValueReadException(string message) : IOException(message)
{
    public static ValueReadException TooMany(long bytesMax) =>
        new($"the request needs more than {bytesMax >> 20} MiB of the values in files at once; use a smaller range");
}
