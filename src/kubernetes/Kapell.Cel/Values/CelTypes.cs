using System.Net;
using Kapell.Base;
using Kapell.Cel.Functions;
using Kapell.Machinery;

namespace Kapell.Cel.Values;

/// <summary>The run-time types of values, for dispatch, error messages and <c>type(x)</c>.</summary>
internal static class CelTypes
{
    public static TypeKind KindOf(object? value) => value switch
    {
        null => TypeKind.Null,
        string => TypeKind.String,
        bool => TypeKind.Bool,
        long => TypeKind.Int,
        ulong => TypeKind.Uint,
        double => TypeKind.Double,
        CelMap => TypeKind.Map,
        CelOptional => TypeKind.Optional,
        byte[] => TypeKind.Bytes,
        IReadOnlyList<object?> => TypeKind.List,
        TimeSpan or CelDuration => TypeKind.Duration,
        DateTimeOffset or CelTimestamp => TypeKind.Timestamp,
        CelType => TypeKind.Type,
        Quantity or CelQuantity => TypeKind.Quantity,
        IPAddress => TypeKind.IP,
        Cidr => TypeKind.Cidr,
        GoUrl or Uri => TypeKind.Url,
        SemanticVersion => TypeKind.Semver,
        NamedFormat => TypeKind.Format,
        ICelReceiver => TypeKind.Receiver,
        _ => TypeKind.Dyn,
    };

    public static string NameOf(object? value) => NameOfKind(KindOf(value));

    public static string NameOfKind(TypeKind kind) => kind switch
    {
        TypeKind.Null => "null_type",
        TypeKind.Duration or TypeKind.Timestamp => $"google.protobuf.{kind}",
        TypeKind.Optional => "optional_type",
        TypeKind.Quantity or TypeKind.Semver => $"kubernetes.{kind}",
        TypeKind.IP => "net.IP",
        TypeKind.Cidr => "net.CIDR",
        TypeKind.Url => "kubernetes.URL",
        TypeKind.Format => "kubernetes.NamedFormat",
        _ => kind.ToString().ToLowerInvariant(),
    };
}
