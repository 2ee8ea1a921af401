namespace Kapell.Cel.Values;

internal enum TypeKind
{
    /// <summary>The type is known only at run time.</summary>
    Dyn,
    Null,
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
    Optional,
    Type,
    Quantity,
    IP,
    Cidr,
    Url,
    Semver,
    Format,

    /// <summary>An <see cref="ICelReceiver"/>, such as the authorizer.</summary>
    Receiver,

    /// <summary>A type with declared fields. Its values are maps.</summary>
    Object,

    /// <summary>A type parameter of a signature, or a type that the checker has yet to infer.</summary>
    Variable,
}
