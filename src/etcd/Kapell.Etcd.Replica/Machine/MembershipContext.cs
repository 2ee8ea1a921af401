using System.Buffers.Binary;
using Google.Protobuf;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Replica.Machine;

/// <summary>
/// The context of a membership change in the log. Format: the request ID (8 bytes, little-endian; 0 if no client waits); the
/// <see cref="Member"/> with its addresses, omitted if it is already known; then the limit on learners, omitted if it is 1.
/// </summary>
public readonly record struct MembershipContext(ulong RequestId, Member? Member)
{
    /// <summary>The proposing member's limit on learners. It is in the log so that all members validate the change alike.</summary>
    public int LearnersMax { get; init; } = 1;

    private const int PrefixBytes = 8;
    private static readonly MessageParser<Member> Members = Member.Parser.WithDiscardUnknownFields(true);
    private static readonly MessageParser<LearnersBound> Bounds = LearnersBound.Parser.WithDiscardUnknownFields(true);

    /// <summary>Encodes the context for <see cref="Raft.ConfChange.Context"/>.</summary>
    public byte[] Encode()
    {
        // Concatenated protobuf messages parse as one, so older versions skip the second as unknown fields.
        LearnersBound? bound = LearnersMax == 1 || Member is null ? null : new LearnersBound { Max = (uint)LearnersMax };
        int memberBytes = Member?.CalculateSize() ?? 0;
        byte[] bytes = new byte[PrefixBytes + memberBytes + (bound?.CalculateSize() ?? 0)];
        BinaryPrimitives.WriteUInt64LittleEndian(bytes, RequestId);
        Member?.WriteTo(bytes.AsSpan(PrefixBytes, memberBytes));
        bound?.WriteTo(bytes.AsSpan(PrefixBytes + memberBytes));
        return bytes;
    }

    /// <summary>Decodes the context of a membership change; empty bytes give an empty context.</summary>
    /// <exception cref="InvalidDataException">The bytes are too short to hold a request ID.</exception>
    public static MembershipContext Decode(ReadOnlyMemory<byte> bytes)
    {
        if (bytes.IsEmpty)
        {
            return new MembershipContext(0, null);
        }

        if (bytes.Length < PrefixBytes)
        {
            throw new InvalidDataException($"the context of a membership change is too short: {bytes.Length} bytes");
        }

        ReadOnlySpan<byte> member = bytes.Span[PrefixBytes..];
        ulong request = BinaryPrimitives.ReadUInt64LittleEndian(bytes.Span);
        if (member.IsEmpty)
        {
            return new MembershipContext(request, null);
        }

        LearnersBound bound = Bounds.ParseFrom(member);
        return new MembershipContext(request,
            Members.ParseFrom(member)) { LearnersMax = bound.HasMax ? (int)Math.Min(bound.Max, int.MaxValue) : 1 };
    }
}
