using System.Numerics;
using System.Security.Cryptography;

namespace Kapell.Kinds;

/// <summary>
/// Verifies Ed25519 signatures (RFC 8032, 5.1.7), which .NET lacks. The arithmetic is not constant-time, which is safe because every input
/// of a verification is public.
/// </summary>
internal static class Ed25519Signature
{
    private const int PointBytes = 32;
    private static readonly BigInteger Prime = BigInteger.Pow(2, 255) - 19;

    private static readonly BigInteger Order =
        BigInteger.Pow(2, 252) + BigInteger.Parse("27742317777372353535851937790883648493", provider: null);

    private static readonly BigInteger CurveD = Mod(-121665 * Inverse(121666));
    private static readonly BigInteger RootOfMinusOne = BigInteger.ModPow(2, (Prime - 1) / 4, Prime);
    private static readonly Point BasePoint = FromY(Mod(4 * Inverse(5)), odd: false)!;

    public static bool Verify(byte[] publicKey, ReadOnlySpan<byte> message, byte[] signature)
    {
        if (publicKey.Length != PointBytes || signature.Length != 2 * PointBytes)
        {
            return false;
        }

        BigInteger s = new(signature.AsSpan(PointBytes), isUnsigned: true);
        if (s >= Order || Decode(publicKey) is not { } key || Decode(signature.AsSpan(0, PointBytes)) is not { } r)
        {
            return false;
        }

        BigInteger hash = new(SHA512.HashData([.. signature.AsSpan(0, PointBytes), .. publicKey, .. message]), isUnsigned: true);
        Point left = Multiply(BasePoint, s), right = Add(r, Multiply(key, hash % Order));
        return Mod((left.X * right.Z) - (right.X * left.Z)).IsZero && Mod((left.Y * right.Z) - (right.Y * left.Z)).IsZero;
    }

    // An encoded point is y in little-endian order, with the parity of x in the top bit.
    private static Point? Decode(ReadOnlySpan<byte> encoded) =>
        FromY(new BigInteger(encoded, isUnsigned: true) & ((BigInteger.One << 255) - 1), odd: encoded[^1] >= 0x80);

    private static Point? FromY(BigInteger y, bool odd)
    {
        BigInteger square = Mod(((y * y) - 1) * Inverse((CurveD * y * y) + 1));
        BigInteger x = BigInteger.ModPow(square, (Prime + 3) / 8, Prime);
        x = Mod(x * x) == square ? x : Mod(x * RootOfMinusOne);
        if (y >= Prime || Mod(x * x) != square || (x.IsZero && odd))
        {
            return null;
        }

        x = x.IsEven == odd ? Prime - x : x;
        return new Point(x, y, 1, Mod(x * y));
    }

    private static Point Multiply(Point point, BigInteger scalar)
    {
        Point sum = new(0, 1, 1, 0);
        for (; !scalar.IsZero; scalar >>= 1)
        {
            sum = scalar.IsEven ? sum : Add(sum, point);
            point = Add(point, point);
        }

        return sum;
    }

    private static Point Add(Point p, Point q)
    {
        BigInteger a = Mod((p.Y - p.X) * (q.Y - q.X)), b = Mod((p.Y + p.X) * (q.Y + q.X));
        BigInteger c = Mod(2 * p.T * q.T * CurveD), d = Mod(2 * p.Z * q.Z);
        return new Point(Mod((b - a) * (d - c)), Mod((d + c) * (b + a)), Mod((d - c) * (d + c)), Mod((b - a) * (b + a)));
    }

    private static BigInteger Inverse(BigInteger value) => BigInteger.ModPow(value, Prime - 2, Prime);

    private static BigInteger Mod(BigInteger value) => value % Prime is var rest && rest.Sign < 0 ? rest + Prime : rest;

    /// <summary>A curve point in extended coordinates: x = X/Z, y = Y/Z, x*y = T/Z.</summary>
    private sealed record Point(BigInteger X, BigInteger Y, BigInteger Z, BigInteger T);
}
