using System.Buffers;
using System.Numerics;
using Kapell.Base;

namespace Kapell.Machinery;

/// <summary>
/// Immutable JSON for a cache, kept as a <see cref="Delta"/> from a similar document, its model, if one is known. The pods of one owner
/// differ in a tenth of their bytes. Unpacking is a few copies, so a reader keeps no unpacked form.
/// </summary>
internal readonly struct PackedJson
{
    private const int BytesMin = 1024;

    /// <summary>A document whose delta would exceed this fraction of its length stays whole, and becomes a model.</summary>
    private const int DeltaShare = 4;

    /// <summary>Documents of one family whose lengths differ by this much, such as pending and running pods, get separate models.</summary>
    private const int LengthStep = 512;

    // The latest models, by the hash of family and length. Any model gives a correct delta, so collisions and races cost only memory.
    private static readonly WeakReference<byte[]>?[] Models = new WeakReference<byte[]>?[4096];
    private readonly byte[] _model;
    private readonly byte[]? _delta; // null: the document is _model itself

    /// <summary>Wraps JSON that never changes, without packing or copying it.</summary>
    public PackedJson(byte[] json) => (_model, Length) = (json, json.Length);

    private PackedJson(byte[] model, byte[] delta, int length) => (_model, _delta, Length) = (model, delta, length);

    /// <summary>The length of the unpacked JSON.</summary>
    public int Length { get; }

    /// <summary>The bytes that this document holds, without a model that it shares.</summary>
    public int OwnBytes => (_delta ?? _model).Length;

    /// <summary>Packs JSON that never changes, or wraps it if no similar document is known.</summary>
    /// <param name="name">The object's name or key. Its stem finds the siblings: <c>web-5d8f7-x2k4p</c> is like <c>web-5d8f7-*</c>.</param>
    /// <param name="former">The object's previous version, if known, whose model serves an object that is unlike its siblings.</param>
    public static PackedJson Of(byte[] json, ReadOnlySpan<char> name, PackedJson? former = null)
    {
        if (json.Length < BytesMin)
        {
            return new PackedJson(json);
        }

        ReadOnlySpan<char> stem = name[..Math.Max(0, name.LastIndexOfAny('-', '.', '/'))];
        WeakReference<byte[]> ofFamily = Slot(stem, json.Length), ofAll = Slot("", json.Length);
        if (ofFamily.TryGetTarget(out byte[]? sibling) && Delta.Of(sibling, json, json.Length / DeltaShare) is { } delta)
        {
            return new PackedJson(sibling, delta, json.Length);
        }

        // A version that has grown much, as a pod does when it starts, is better off as the model of its siblings.
        if (former?._model is { } own && own != sibling && own.Length / LengthStep == json.Length / LengthStep
            && Delta.Of(own, json, json.Length / DeltaShare) is { } change)
        {
            return new PackedJson(own, change, json.Length);
        }

        if (ofAll.TryGetTarget(out byte[]? other) && other != sibling && Delta.Of(other, json, json.Length / DeltaShare) is { } second)
        {
            ofFamily.SetTarget(other);
            return new PackedJson(other, second, json.Length);
        }

        ofFamily.SetTarget(json);
        ofAll.SetTarget(json);
        return new PackedJson(json);
    }

    /// <summary>Returns the JSON, which the caller must not change. Allocates if the document is packed.</summary>
    public byte[] Unpack()
    {
        if (_delta is null)
        {
            return _model;
        }

        byte[] json = GC.AllocateUninitializedArray<byte>(Length);
        Delta.Apply(_model, _delta, json);
        return json;
    }

    /// <summary>Lends the JSON for a short read, without an allocation.</summary>
    public Loan Borrow()
    {
        if (_delta is null)
        {
            return new Loan(_model, null);
        }

        byte[] rented = ArrayPool<byte>.Shared.Rent(Length);
        Delta.Apply(_model, _delta, rented);
        return new Loan(rented.AsMemory(0, Length), rented);
    }

    /// <inheritdoc cref="RawJson.Text(ReadOnlySpan{byte}, ReadOnlySpan{byte}, ReadOnlySpan{byte})"/>
    public string Text(ReadOnlySpan<byte> outer, ReadOnlySpan<byte> inner)
    {
        using Loan loan = Borrow();
        return RawJson.Text(loan.Json.Span, outer, inner);
    }

    /// <returns>The first <see cref="Length"/> bytes of <paramref name="room"/>, which now hold the JSON.</returns>
    public Span<byte> CopyTo(Span<byte> room)
    {
        if (_delta is null)
        {
            _model.CopyTo(room);
        }
        else
        {
            Delta.Apply(_model, _delta, room);
        }

        return room[..Length];
    }

    public void WriteTo(IBufferWriter<byte> to) => to.Advance(CopyTo(to.GetSpan(Length)).Length);

    // The hash has no random seed, unlike a string's, so the same objects take the same memory in every process.
    private static WeakReference<byte[]> Slot(ReadOnlySpan<char> family, int length)
    {
        uint hash = (uint)(length / LengthStep);
        foreach (char letter in family)
        {
            hash = BitOperations.Crc32C(hash, (ushort)letter);
        }

        return Models[hash % Models.Length] ??= new WeakReference<byte[]>(null!);
    }

    /// <summary>Unpacked JSON that is valid until the loan is disposed, which must happen at most once.</summary>
    public readonly ref struct Loan(ReadOnlyMemory<byte> json, byte[]? rented)
    {
        public ReadOnlyMemory<byte> Json => json;

        public void Dispose()
        {
            if (rented is not null)
            {
                ArrayPool<byte>.Shared.Return(rented);
            }
        }
    }
}
