using System.Buffers.Binary;
using Kapell.Machinery;

namespace Kapell.Traffic.Routing;

/// <summary>All EndpointSlices of one Service, after one has changed. It amends a table, in memory and at the end of its file.</summary>
internal sealed record EndpointChange(ObjectKey Service, IReadOnlyList<KubeObject> Slices)
{
    /// <summary>A change begins with this number, in place of a table's format, and with the length of the rest.</summary>
    private const int Mark = -1, HeadBytes = 8;

    public ObjectQuery Query => new(ObjectQuery.Slices, Service);

    public static bool Begins(ReadOnlySpan<byte> bytes) =>
        bytes.Length >= HeadBytes && BinaryPrimitives.ReadInt32LittleEndian(bytes) == Mark;

    /// <summary>Reads changes up to the end of the bytes. A last one that is still being written is left out.</summary>
    public static IEnumerable<EndpointChange> ReadAll(ArraySegment<byte> bytes)
    {
        while (Begins(bytes) && BinaryPrimitives.ReadInt32LittleEndian(bytes[4..]) is var length && length <= bytes.Count - HeadBytes)
        {
            using BinaryReader reader = new(new MemoryStream(bytes.Array!, bytes.Offset + HeadBytes, length));
            ObjectKey service = new(reader.ReadString(), reader.ReadString());
            KubeObject[] slices = new KubeObject[reader.ReadInt32()];
            for (int i = 0; i < slices.Length; i++)
            {
                slices[i] = new KubeObject(reader.ReadBytes(reader.ReadInt32()));
            }

            yield return new EndpointChange(service, slices);
            bytes = bytes[(HeadBytes + length)..];
        }
    }

    public byte[] ToBytes()
    {
        MemoryStream stream = new();
        using BinaryWriter writer = new(stream);
        writer.Write(Mark);
        writer.Write(0);
        writer.Write(Service.Namespace);
        writer.Write(Service.Name);
        writer.Write(Slices.Count);
        foreach (KubeObject slice in Slices)
        {
            writer.Write(slice.Utf8.Length);
            writer.Write(slice.Utf8);
        }

        byte[] bytes = stream.ToArray();
        BinaryPrimitives.WriteInt32LittleEndian(bytes.AsSpan(4), bytes.Length - HeadBytes);
        return bytes;
    }
}
