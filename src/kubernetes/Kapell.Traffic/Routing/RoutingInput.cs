using System.Text.Json;
using Kapell.Machinery;
using Kapell.Traffic.Gateways;

namespace Kapell.Traffic.Routing;

/// <summary>All that an ingress needs to serve without an API server. It has only the Secrets that routes name.</summary>
/// <param name="Objects">The Ingresses and the Gateway API's objects, oldest first.</param>
/// <param name="ClosedServices">See <see cref="Annotations.AnnotationSources.ClosedServices"/>.</param>
internal sealed record RoutingInput(
    IngressSettings Settings, IReadOnlyList<KubeObject> Objects, IReadOnlySet<ObjectKey> ClosedServices, RecordedQueries Queries)
{
    private const int Format = 1;

    /// <summary>For each Secret's UID, whether its certificate is valid. The controller finds out, so the process need not.</summary>
    private readonly Dictionary<string, bool> _certificates = [];

    /// <param name="former">Its unchanged objects are used again, and with them their parsed certificates and TLS sessions.</param>
    /// <exception cref="InvalidDataException">The bytes have another format.</exception>
    public static RoutingInput Read(byte[] bytes, RoutingInput? former)
    {
        Dictionary<string, KubeObject> known = [];
        foreach (KubeObject old in former?.Objects.Concat(former.Queries.Answers.Values.SelectMany(static found => found)) ?? [])
        {
            known[old.Uid] = old;
        }

        using BinaryReader reader = new(new MemoryStream(bytes));
        T[] ReadAll<T>(Func<T> read) => [.. Enumerable.Range(0, reader.ReadInt32()).Select(_ => read())];
        ObjectKey ReadKey() => new(reader.ReadString(), reader.ReadString());
        KubeObject ReadObject()
        {
            (string uid, int length) = (reader.ReadString(), reader.ReadInt32());
            ReadOnlySpan<byte> json = bytes.AsSpan((int)reader.BaseStream.Position, length);
            reader.BaseStream.Position += length;
            return known.TryGetValue(uid, out KubeObject? same) && same.Utf8.SequenceEqual(json) ? same : new KubeObject(json);
        }

        if (reader.ReadInt32() != Format)
        {
            throw new InvalidDataException("the routing table was written by another release");
        }

        IngressSettings settings = JsonSerializer.Deserialize(reader.ReadString(), TrafficJson.Default.IngressSettings)!;
        RoutingInput input = new(settings, ReadAll(ReadObject), ReadAll(ReadKey).ToHashSet(), new RecordedQueries(null));
        for (int left = reader.ReadInt32(); left > 0; left--)
        {
            input.Queries.Answers.Add(new ObjectQuery(reader.ReadString(), ReadKey()), ReadAll(ReadObject));
        }

        // Tables of earlier releases end here.
        for (int left = reader.BaseStream.Position < bytes.Length ? reader.ReadInt32() : 0; left > 0; left--)
        {
            input._certificates[reader.ReadString()] = reader.ReadBoolean();
        }

        foreach (EndpointChange change in EndpointChange.ReadAll(new ArraySegment<byte>(bytes)[(int)reader.BaseStream.Position..]))
        {
            input.Queries.Answers[change.Query] = change.Slices;
        }

        return input;
    }

    /// <inheritdoc cref="SecretCertificate.IsValid"/>
    public bool IsValidCertificate(SecretCertificate certificate)
    {
        if (!_certificates.TryGetValue(certificate.SecretUid, out bool isValid))
        {
            isValid = _certificates[certificate.SecretUid] = SecretCertificate.IsValid(certificate);
        }

        return isValid;
    }

    /// <summary>True if the other input would give the same table.</summary>
    public bool IsCurrent(RoutingInput other, ObjectSource source) => Settings == other.Settings && Objects.SequenceEqual(other.Objects)
        && ClosedServices.SetEquals(other.ClosedServices) && Queries.AreCurrent(source);

    /// <summary>Serializes the input, after a table was built from it.</summary>
    public byte[] ToBytes()
    {
        MemoryStream bytes = new();
        using BinaryWriter writer = new(bytes);
        void WriteAll<T>(IReadOnlyCollection<T> items, Action<T> write)
        {
            writer.Write(items.Count);
            foreach (T item in items)
            {
                write(item);
            }
        }

        void WriteKey(ObjectKey key)
        {
            writer.Write(key.Namespace);
            writer.Write(key.Name);
        }

        void WriteObject(KubeObject item)
        {
            ReadOnlySpan<byte> json = item.Utf8;
            writer.Write(item.Uid);
            writer.Write(json.Length);
            writer.Write(json);
        }

        writer.Write(Format);
        writer.Write(JsonSerializer.Serialize(Settings, TrafficJson.Default.IngressSettings));
        WriteAll(Objects, WriteObject);
        WriteAll(ClosedServices, WriteKey);
        WriteAll(Queries.Answers, answer =>
        {
            writer.Write(answer.Key.Kind);
            WriteKey(answer.Key.Key);
            WriteAll(answer.Value, WriteObject);
        });
        WriteAll(_certificates, certificate =>
        {
            writer.Write(certificate.Key);
            writer.Write(certificate.Value);
        });
        return bytes.ToArray();
    }
}
