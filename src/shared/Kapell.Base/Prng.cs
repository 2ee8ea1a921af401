using System.Numerics;

namespace Kapell.Base;

/// <summary>
/// The seeded random number generator for all deterministic code: xoshiro256++ (Blackman and Vigna), seeded through SplitMix64. A seed
/// gives the same sequence on every machine and runtime. Not for secrets. Not thread-safe: give each owner its own generator with <see
/// cref="Split"/>.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class Prng
{
    private ulong _s0, _s1, _s2, _s3;

    /// <summary>Creates a generator whose sequence depends only on the seed.</summary>
    public Prng(ulong seed)
    {
        _s0 = SplitMix(ref seed);
        _s1 = SplitMix(ref seed);
        _s2 = SplitMix(ref seed);
        _s3 = SplitMix(ref seed);
    }

    /// <summary>Returns the next 64 random bits.</summary>
    public ulong NextUInt64()
    {
        ulong result = unchecked(BitOperations.RotateLeft(_s0 + _s3, 23) + _s0);
        ulong t = _s1 << 17;
        _s2 ^= _s0;
        _s3 ^= _s1;
        _s1 ^= _s2;
        _s0 ^= _s3;
        _s2 ^= t;
        _s3 = BitOperations.RotateLeft(_s3, 45);
        return result;
    }

    /// <summary>Returns a uniform integer in [0, <paramref name="exclusiveMax"/>), without bias (Lemire's method).</summary>
    public ulong NextBelow(ulong exclusiveMax)
    {
        Check.That(exclusiveMax > 0);
        ulong threshold = unchecked((0 - exclusiveMax) % exclusiveMax);
        while (true)
        {
            ulong high = Math.BigMul(NextUInt64(), exclusiveMax, out ulong low);
            if (low >= threshold)
            {
                return high;
            }
        }
    }

    /// <summary>Returns a uniform integer in [<paramref name="inclusiveMin"/>, <paramref name="exclusiveMax"/>).</summary>
    public int NextInt(int inclusiveMin, int exclusiveMax)
    {
        Check.That(inclusiveMin < exclusiveMax);
        return checked((int)(inclusiveMin + (long)NextBelow((ulong)((long)exclusiveMax - inclusiveMin))));
    }

    /// <summary>Returns a uniform number in [0, 1) with 53 random bits.</summary>
    public double NextDouble() => (NextUInt64() >> 11) * (1.0 / (1UL << 53));

    /// <summary>Returns true with the given probability.</summary>
    public bool Chance(double probability) => NextDouble() < probability;

    /// <summary>Creates an independent child generator, so that one owner's draws do not shift another's sequence.</summary>
    public Prng Split() => new(NextUInt64());

    private static ulong SplitMix(ref ulong state)
    {
        unchecked
        {
            state += 0x9E3779B97F4A7C15UL;
            ulong z = state;
            z = (z ^ (z >> 30)) * 0xBF58476D1CE4E5B9UL;
            z = (z ^ (z >> 27)) * 0x94D049BB133111EBUL;
            return z ^ (z >> 31);
        }
    }
}
