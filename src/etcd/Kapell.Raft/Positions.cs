namespace Kapell.Raft;

/// <summary>The ID of a cluster member. Zero means no member.</summary>
public readonly record struct MemberId(ulong Value) : IComparable<MemberId>
{
    /// <summary>No member: for example, no known leader or no vote.</summary>
    public static MemberId None => default;

    /// <summary>True for <see cref="None"/>.</summary>
    public bool IsNone => Value == 0;

    /// <inheritdoc/>
    public int CompareTo(MemberId other) => Value.CompareTo(other.Value);

    /// <summary>True if <paramref name="left"/> is less than <paramref name="right"/>.</summary>
    public static bool operator <(MemberId left, MemberId right) => left.Value < right.Value;

    /// <summary>True if <paramref name="left"/> is greater than <paramref name="right"/>.</summary>
    public static bool operator >(MemberId left, MemberId right) => left.Value > right.Value;

    /// <summary>True if <paramref name="left"/> is less than or equal to <paramref name="right"/>.</summary>
    public static bool operator <=(MemberId left, MemberId right) => left.Value <= right.Value;

    /// <summary>True if <paramref name="left"/> is greater than or equal to <paramref name="right"/>.</summary>
    public static bool operator >=(MemberId left, MemberId right) => left.Value >= right.Value;

    /// <summary>Formats the ID as etcd does: hexadecimal without leading zeros.</summary>
    public override string ToString() => Value.ToString("x");
}

/// <summary>A Raft term (§5.1): at most one leader is elected in each.</summary>
public readonly record struct Term(ulong Value) : IComparable<Term>
{
    /// <summary>The term before the first election.</summary>
    public static Term Zero => default;

    /// <summary>Returns the following term.</summary>
    public Term Next() => new(Value + 1);

    /// <inheritdoc/>
    public int CompareTo(Term other) => Value.CompareTo(other.Value);

    /// <summary>True if <paramref name="left"/> is less than <paramref name="right"/>.</summary>
    public static bool operator <(Term left, Term right) => left.Value < right.Value;

    /// <summary>True if <paramref name="left"/> is greater than <paramref name="right"/>.</summary>
    public static bool operator >(Term left, Term right) => left.Value > right.Value;

    /// <summary>True if <paramref name="left"/> is less than or equal to <paramref name="right"/>.</summary>
    public static bool operator <=(Term left, Term right) => left.Value <= right.Value;

    /// <summary>True if <paramref name="left"/> is greater than or equal to <paramref name="right"/>.</summary>
    public static bool operator >=(Term left, Term right) => left.Value >= right.Value;

    /// <inheritdoc/>
    public override string ToString() => Value.ToString();
}

/// <summary>The index of an entry in the log. The first entry has index 1.</summary>
public readonly record struct LogIndex(ulong Value) : IComparable<LogIndex>
{
    /// <summary>The index before the first entry.</summary>
    public static LogIndex Zero => default;

    /// <summary>Returns the following index.</summary>
    public LogIndex Next() => new(Value + 1);

    /// <summary>Returns the preceding index.</summary>
    public LogIndex Previous() => new(Value - 1);

    /// <inheritdoc/>
    public int CompareTo(LogIndex other) => Value.CompareTo(other.Value);

    /// <summary>Returns the lower of two indexes.</summary>
    public static LogIndex Min(LogIndex left, LogIndex right) => left.Value < right.Value ? left : right;

    /// <summary>Returns the higher of two indexes.</summary>
    public static LogIndex Max(LogIndex left, LogIndex right) => left.Value > right.Value ? left : right;

    /// <summary>Advances an index by a number of entries.</summary>
    public static LogIndex operator +(LogIndex left, ulong count) => new(left.Value + count);

    /// <summary>Returns the distance between two indexes; <paramref name="right"/> must not be the higher one.</summary>
    public static ulong operator -(LogIndex left, LogIndex right) => left.Value - right.Value;

    /// <summary>True if <paramref name="left"/> is less than <paramref name="right"/>.</summary>
    public static bool operator <(LogIndex left, LogIndex right) => left.Value < right.Value;

    /// <summary>True if <paramref name="left"/> is greater than <paramref name="right"/>.</summary>
    public static bool operator >(LogIndex left, LogIndex right) => left.Value > right.Value;

    /// <summary>True if <paramref name="left"/> is less than or equal to <paramref name="right"/>.</summary>
    public static bool operator <=(LogIndex left, LogIndex right) => left.Value <= right.Value;

    /// <summary>True if <paramref name="left"/> is greater than or equal to <paramref name="right"/>.</summary>
    public static bool operator >=(LogIndex left, LogIndex right) => left.Value >= right.Value;

    /// <inheritdoc/>
    public override string ToString() => Value.ToString();
}

/// <summary>Term and index of one entry: enough to identify it in all logs (Raft §5.3, log matching).</summary>
public readonly record struct LogPosition(Term Term, LogIndex Index)
{
    /// <summary>Whether a log ending here is at least as complete as one ending at <paramref name="other"/> (Raft §5.4.1).</summary>
    public bool IsUpToDateWith(LogPosition other) =>
        Term > other.Term || (Term == other.Term && Index >= other.Index);
}
