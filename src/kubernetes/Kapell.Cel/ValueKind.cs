namespace Kapell.Cel;

internal enum ValueKind
{
    /// <summary>The type is known only at run time (CEL's <c>dyn</c>).</summary>
    Unknown,
    Bool,
    Int,
    Uint,
    Double,
    String,
    Bytes,
    Duration,
    Timestamp,
    List,
    Map,
    Object,
    Optional,

    /// <summary>A Kubernetes type whose comparison costs one unit: quantities, IP addresses, semantic versions.</summary>
    Small,
}
