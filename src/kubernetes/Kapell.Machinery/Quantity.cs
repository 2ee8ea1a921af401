using System.Globalization;
using System.Numerics;

namespace Kapell.Machinery;

/// <summary>The notation of a quantity: <c>12e6</c>, <c>12Mi</c> or <c>12M</c>.</summary>
public enum QuantityFormat
{
    /// <summary>A decimal SI suffix, such as <c>500m</c> or <c>12M</c>.</summary>
    DecimalSI,

    /// <summary>A binary suffix, such as <c>12Mi</c>.</summary>
    BinarySI,

    /// <summary>A decimal exponent, such as <c>12e6</c>.</summary>
    DecimalExponent,
}

/// <summary>
/// A Kubernetes resource quantity: an exact decimal with a precision of 10^-9, and its notation. Comparisons use only the amount; <see
/// cref="ToString"/> returns the text that upstream would store.
/// </summary>
/// <remarks>Kubernetes: k8s.io/apimachinery/pkg/api/resource Quantity</remarks>
public readonly struct Quantity : IComparable<Quantity>, IEquatable<Quantity>
{
    /// <summary>
    /// If two exponents differ by more than this, the smaller operand is ignored: exact arithmetic would allow a denial of service.
    /// </summary>
    private const int ExponentGapMax = 4096;

    private const int NanoExponent = -9;
    private const int RecentLengthMax = 32;
    private static readonly BigInteger BinaryMax = long.MaxValue;

    // A cluster has few distinct amounts, and parses those of a pod many times. By hash; a collision replaces the entry.
    private static readonly Parsed?[] Recent = new Parsed?[256];

    private readonly BigInteger _mantissa;
    private readonly int _exponent;
    private readonly string? _text;

    private Quantity(BigInteger mantissa, int exponent, QuantityFormat format, string? text = null)
    {
        while (!mantissa.IsZero && exponent is > 0 and < 19)
        {
            mantissa *= 10;
            exponent--;
        }

        _mantissa = mantissa;
        _exponent = mantissa.IsZero ? 0 : exponent;
        Format = format;
        _text = text;
    }

    /// <summary>The quantity 0.</summary>
    public static Quantity Zero { get; }

    /// <summary>The notation in which the quantity is formatted.</summary>
    public QuantityFormat Format { get; }

    /// <summary>True if the amount is zero.</summary>
    public bool IsZero => _mantissa.IsZero;

    /// <summary>The sign of the amount: -1, 0 or 1.</summary>
    public int Sign => _mantissa.Sign;

    /// <summary>The amount as an integer, rounded away from zero and clamped to the range of a long.</summary>
    public long Value => Scaled(0);

    /// <summary>The amount in thousandths, rounded away from zero and clamped to the range of a long.</summary>
    public long MilliValue => Scaled(-3);

    /// <summary>Creates a quantity from whole units, such as bytes.</summary>
    public static Quantity FromValue(long value, QuantityFormat format) => new(value, 0, format);

    /// <summary>Creates a quantity from thousandths, such as millicores.</summary>
    public static Quantity FromMilliValue(long milli, QuantityFormat format) => new(milli, -3, format);

    /// <summary>Parses a quantity such as <c>500m</c> or <c>2Gi</c>.</summary>
    /// <exception cref="FormatException">The text is not a quantity; the message is upstream's.</exception>
    public static Quantity Parse(string text) =>
        TryParse(text, out Quantity quantity, out string error) ? quantity : throw new FormatException(error);

    /// <summary>Parses a quantity; returns false if the text is null or malformed.</summary>
    public static bool TryParse(string? text, out Quantity quantity) => TryParse(text, out quantity, out _);

    /// <summary>Parses a quantity; returns false with upstream's message in <paramref name="error"/> if it is malformed.</summary>
    public static bool TryParse(string? text, out Quantity quantity, out string error)
    {
        ref Parsed? slot = ref Recent[(uint)(text ?? "").GetHashCode(StringComparison.Ordinal) % Recent.Length];
        if (slot is { } known && known.Text == text)
        {
            (quantity, error) = (known.Quantity, "");
            return true;
        }

        bool isValid = TryParseNew(text, out quantity, out error);
        if (isValid && text is { Length: <= RecentLengthMax })
        {
            slot = new Parsed(text, quantity);
        }

        return isValid;
    }

    private static bool TryParseNew(string? text, out Quantity quantity, out string error)
    {
        quantity = default;
        if (!QuantityText.TrySplit(text ?? "", out QuantityText.Parts parts))
        {
            error = QuantityText.FormatWrong;
            return false;
        }

        if (!QuantityText.TryInterpretSuffix(parts.Suffix, out bool binary, out int power, out QuantityFormat format))
        {
            error = QuantityText.SuffixWrong;
            return false;
        }

        string digits = parts.Whole + parts.Fraction;

        // Upstream takes a bare suffix for zero, unless its scale needs more than 64 bits.
        bool isBare = !text!.SkipLast(parts.Suffix.Length).Any(char.IsAsciiDigit);
        if (digits.Length > QuantityText.DigitsMax || (isBare && (binary ? power >= 50 : power < NanoExponent)))
        {
            error = QuantityText.NumericWrong;
            return false;
        }

        error = "";
        BigInteger mantissa = BigInteger.Parse(digits.Length == 0 ? "0" : digits, NumberStyles.None, CultureInfo.InvariantCulture);
        long exponent = -parts.Fraction.Length;
        if (binary)
        {
            mantissa <<= power;
        }
        else
        {
            exponent += power;
        }

        bool fits = digits.Length <= 18 && exponent >= NanoExponent;
        bool verbatim = fits && (binary
            ? parts.Fraction.Length == 0 && digits.Length + (power * 3 / 10) + 1 <= 15 && (mantissa >> power & 7) != 0
            : exponent % 3 == 0 && !digits.EndsWith("000", StringComparison.Ordinal) && digits[0] != '0');
        quantity = Bounded(mantissa, (int)Math.Clamp(exponent, int.MinValue / 2, int.MaxValue / 2), parts.Negative, format,
            verbatim ? text : null);
        return true;
    }

    /// <summary>Returns the sum, in this quantity's notation, or in the other's if this one is zero.</summary>
    public Quantity Add(Quantity other)
    {
        QuantityFormat format = IsZero ? other.Format : Format;
        if (other.IsZero || IsZero)
        {
            return IsZero ? other : this;
        }

        if (Math.Abs((long)_exponent - other._exponent) > ExponentGapMax)
        {
            return _exponent > other._exponent ? this : other;
        }

        int exponent = Math.Min(_exponent, other._exponent);
        return new Quantity(At(exponent) + other.At(exponent), exponent, format);
    }

    /// <summary>Returns the difference, in this quantity's notation, or in the other's if this one is zero.</summary>
    public Quantity Sub(Quantity other) =>
        Add(other.Negate()) is var result && IsZero ? new Quantity(result._mantissa, result._exponent, other.Format) : result;

    /// <summary>Returns the quantity with the opposite sign.</summary>
    public Quantity Negate() => new(-_mantissa, _exponent, Format);

    /// <inheritdoc/>
    public int CompareTo(Quantity other)
    {
        if (Sign != other.Sign || IsZero)
        {
            return Sign.CompareTo(other.Sign);
        }

        if (Math.Abs((long)_exponent - other._exponent) > ExponentGapMax)
        {
            return _exponent > other._exponent ? Sign : -Sign;
        }

        int exponent = Math.Min(_exponent, other._exponent);
        return At(exponent).CompareTo(other.At(exponent));
    }

    /// <inheritdoc/>
    public bool Equals(Quantity other) => CompareTo(other) == 0;

    /// <inheritdoc/>
    public override bool Equals(object? obj) => obj is Quantity other && Equals(other);

    /// <inheritdoc/>
    public override int GetHashCode()
    {
        (BigInteger mantissa, long exponent) = WithoutTens();
        return HashCode.Combine(mantissa, exponent);
    }

    /// <summary>True if the amounts are equal, whatever their notation.</summary>
    public static bool operator ==(Quantity a, Quantity b) => a.Equals(b);

    /// <summary>True if the amounts differ.</summary>
    public static bool operator !=(Quantity a, Quantity b) => !a.Equals(b);

    /// <summary>True if the left amount is less than the right.</summary>
    public static bool operator <(Quantity a, Quantity b) => a.CompareTo(b) < 0;

    /// <summary>True if the left amount is greater than the right.</summary>
    public static bool operator >(Quantity a, Quantity b) => a.CompareTo(b) > 0;

    /// <summary>True if the left amount is less than or equal to the right.</summary>
    public static bool operator <=(Quantity a, Quantity b) => a.CompareTo(b) <= 0;

    /// <summary>True if the left amount is greater than or equal to the right.</summary>
    public static bool operator >=(Quantity a, Quantity b) => a.CompareTo(b) >= 0;

    /// <inheritdoc/>
    public override string ToString()
    {
        if (_text is not null)
        {
            return _text;
        }

        if (IsZero)
        {
            return "0";
        }

        return Format == QuantityFormat.BinarySI && TryBinaryText(out string text) ? text : DecimalText();
    }

    /// <summary>
    /// Formats the amount in canonical form, ignoring the parsed text: <c>1.5</c> becomes <c>1500m</c>, <c>1024Mi</c> becomes <c>1Gi</c>.
    /// </summary>
    public string ToCanonicalString() => new Quantity(_mantissa, _exponent, Format).ToString();

    /// <summary>Returns the amount as a double, which may lose precision.</summary>
    public double ToDouble() => (double)_mantissa * Math.Pow(10, _exponent);

    // Round up to a multiple of 10^-9, so that a tiny request never becomes zero. Binary amounts are capped at long.MaxValue.
    private static Quantity Bounded(BigInteger magnitude, int exponent, bool negative, QuantityFormat format, string? text)
    {
        if (exponent < NanoExponent && !magnitude.IsZero)
        {
            int drop = NanoExponent - exponent;
            magnitude = drop > QuantityText.DigitsMax + 32 ? BigInteger.One : DivideUp(magnitude, BigInteger.Pow(10, drop));
            exponent = NanoExponent;
        }

        if (format == QuantityFormat.BinarySI)
        {
            BigInteger one = BigInteger.Pow(10, -exponent);
            if (magnitude > BinaryMax * one)
            {
                (magnitude, exponent) = (BinaryMax, 0);
            }
            else if (magnitude < one && !magnitude.IsZero)
            {
                format = QuantityFormat.DecimalSI;
            }
        }

        return new Quantity(negative ? -magnitude : magnitude, exponent, format, text);
    }

    private BigInteger At(int exponent) => _mantissa * BigInteger.Pow(10, _exponent - exponent);

    private long Scaled(int scale)
    {
        if (IsZero)
        {
            return 0;
        }

        long shift = (long)_exponent - scale;
        if (shift > 40)
        {
            return Sign > 0 ? long.MaxValue : long.MinValue;
        }

        BigInteger value = shift >= 0
            ? _mantissa * BigInteger.Pow(10, (int)shift)
            : Sign * DivideUp(BigInteger.Abs(_mantissa), BigInteger.Pow(10, (int)-shift));
        return value > long.MaxValue ? long.MaxValue : value < long.MinValue ? long.MinValue : (long)value;
    }

    private static BigInteger DivideUp(BigInteger magnitude, BigInteger divisor)
    {
        BigInteger quotient = BigInteger.DivRem(magnitude, divisor, out BigInteger rest);
        return rest.IsZero ? quotient : quotient + 1;
    }

    private (BigInteger Mantissa, long Exponent) WithoutTens()
    {
        BigInteger mantissa = _mantissa;
        long exponent = _exponent;
        while (!mantissa.IsZero)
        {
            BigInteger quotient = BigInteger.DivRem(mantissa, 10, out BigInteger rest);
            if (!rest.IsZero)
            {
                break;
            }

            mantissa = quotient;
            exponent++;
        }

        return (mantissa, exponent);
    }

    private string DecimalText()
    {
        (BigInteger mantissa, long exponent) = WithoutTens();
        while (exponent % 3 != 0 || (Format != QuantityFormat.DecimalExponent && exponent > 18))
        {
            mantissa *= 10;
            exponent--;
        }

        string suffix = Format == QuantityFormat.DecimalExponent
            ? exponent == 0 ? "" : "e" + exponent.ToString(CultureInfo.InvariantCulture)
            : QuantityText.DecimalSuffix((int)exponent);
        return mantissa.ToString(CultureInfo.InvariantCulture) + suffix;
    }

    // Below 1024, or with a fraction, a binary quantity is written as a decimal one: no precision may be lost.
    private bool TryBinaryText(out string text)
    {
        text = "";
        if (_exponent < 0 && !(_mantissa % BigInteger.Pow(10, -_exponent)).IsZero)
        {
            return false;
        }

        BigInteger whole = _exponent < 0 ? _mantissa / BigInteger.Pow(10, -_exponent) : At(0);
        if (BigInteger.Abs(whole) < 1024)
        {
            return false;
        }

        int power = 0;
        while (power < 6 && (whole % 1024).IsZero)
        {
            whole /= 1024;
            power++;
        }

        text = whole.ToString(CultureInfo.InvariantCulture) + QuantityText.BinarySuffix(power);
        return true;
    }

    private sealed record Parsed(string Text, Quantity Quantity);
}
