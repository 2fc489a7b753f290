"""Renders QR codes as images and decodes them with zbar, which Assent itself does not use."""

import shutil
import subprocess

import cv2
import numpy
import pytest


def picture(rows, scale=3, border=4):
    dark = numpy.pad(numpy.array([list(row) for row in rows], numpy.uint8), border)
    return (255 - 255 * dark).repeat(scale, 0).repeat(scale, 1)


def saved(folder, pictures, kind="png"):
    files = [folder / f"{at}.{kind}" for at in range(len(pictures))]
    for file, one in zip(files, pictures, strict=True):
        assert cv2.imwrite(str(file), one)
    return files


def zbar(files):
    if not shutil.which("zbarimg"):
        pytest.skip("zbar-tools is not installed")
    words = ["zbarimg", "--quiet", "--raw", "--nodbus", "-Sdisable", "-Sqrcode.enable", *files]
    return subprocess.run(words, capture_output=True, text=True, check=True).stdout
