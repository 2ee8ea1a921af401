using System.Buffers.Binary;

namespace Kapell.Raft;

/// <summary>The operation of one step of a membership change.</summary>
public enum ConfChangeKind : byte
{
    /// <summary>Adds a voter, or promotes a learner.</summary>
    AddVoter = 0,

    /// <summary>Removes a voter or a learner.</summary>
    Remove = 1,

    /// <summary>Adds a learner, or demotes a voter.</summary>
    AddLearner = 2,
}

/// <summary>Whether a membership change uses a joint configuration, and how that configuration is left.</summary>
public enum ConfChangeTransition : byte
{
    /// <summary>A change of one step is applied directly; a change of several behaves as <see cref="JointImplicit"/>.</summary>
    Auto = 0,

    /// <summary>Enters a joint configuration, which the leader leaves automatically.</summary>
    JointImplicit = 1,

    /// <summary>Enters a joint configuration, which lasts until the host proposes <see cref="ConfChange.LeaveJoint"/>.</summary>
    JointExplicit = 2,
}

/// <summary>One step of a membership change: an operation on one member.</summary>
public readonly record struct ConfChangeStep(ConfChangeKind Kind, MemberId Member);

/// <summary>
/// A membership change, as stored in a log entry. A change without steps leaves the joint configuration. The context is opaque to Raft: the
/// host stores the member's name and addresses in it.
/// </summary>
public sealed record ConfChange(IReadOnlyList<ConfChangeStep> Steps, ConfChangeTransition Transition, ReadOnlyMemory<byte> Context)
{
    private const int StepsMax = 64;
    private const int StepBytes = 9;

    /// <summary>The empty change, which leaves the joint configuration.</summary>
    public static ConfChange LeaveJoint { get; } = new([], ConfChangeTransition.Auto, default);

    /// <summary>True if this change has no steps and so leaves the joint configuration.</summary>
    public bool IsLeaveJoint => Steps.Count == 0;

    /// <summary>True if this change enters a joint configuration: it has several steps, or its transition asks for one.</summary>
    public bool EntersJoint => Transition != ConfChangeTransition.Auto || Steps.Count > 1;

    /// <summary>Creates a change of a single step, which needs no joint configuration.</summary>
    public static ConfChange Of(ConfChangeKind kind, MemberId member, ReadOnlyMemory<byte> context = default) =>
        new([new ConfChangeStep(kind, member)], ConfChangeTransition.Auto, context);

    /// <summary>Encodes the change, little-endian: transition, number of steps, kind and member of each step, then the context.</summary>
    public byte[] Encode()
    {
        if (IsLeaveJoint && Context.IsEmpty && Transition == ConfChangeTransition.Auto)
        {
            // An empty entry is exempt from the limit on uncommitted bytes, so a leader can always leave the joint configuration.
            return [];
        }

        byte[] data = new byte[2 + (Steps.Count * StepBytes) + Context.Length];
        data[0] = (byte)Transition;
        data[1] = checked((byte)Steps.Count);
        for (int i = 0; i < Steps.Count; i++)
        {
            Span<byte> step = data.AsSpan(2 + (i * StepBytes), StepBytes);
            step[0] = (byte)Steps[i].Kind;
            BinaryPrimitives.WriteUInt64LittleEndian(step[1..], Steps[i].Member.Value);
        }

        Context.Span.CopyTo(data.AsSpan(2 + (Steps.Count * StepBytes)));
        return data;
    }

    /// <summary>Decodes the output of <see cref="Encode"/>; false if the bytes are malformed.</summary>
    public static bool TryDecode(ReadOnlyMemory<byte> data, out ConfChange change)
    {
        change = LeaveJoint;
        if (data.IsEmpty)
        {
            return true;
        }

        ReadOnlySpan<byte> bytes = data.Span;
        if (bytes.Length < 2 || bytes[0] > (byte)ConfChangeTransition.JointExplicit || bytes[1] > StepsMax
            || bytes.Length < 2 + (bytes[1] * StepBytes))
        {
            return false;
        }

        ConfChangeStep[] steps = new ConfChangeStep[bytes[1]];
        for (int i = 0; i < steps.Length; i++)
        {
            ReadOnlySpan<byte> step = bytes.Slice(2 + (i * StepBytes), StepBytes);
            if (step[0] > (byte)ConfChangeKind.AddLearner)
            {
                return false;
            }

            steps[i] = new ConfChangeStep((ConfChangeKind)step[0], new MemberId(BinaryPrimitives.ReadUInt64LittleEndian(step[1..])));
        }

        change = new ConfChange(steps, (ConfChangeTransition)bytes[0], data[(2 + (steps.Length * StepBytes))..]);
        return true;
    }
}
